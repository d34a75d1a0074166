/**
 * ETags and the conditions made of them. A key's ETag is the position of its last write; its JSON form
 * is another representation and therefore has another ETag, with a suffix. Clients may hand back
 * either: both name the same write. An ETag that isn't ours names no write and so never matches.
 *
 * A proxy that compresses answers marks their ETags as weak, or adds the name of the compression. They still
 * name the write, and a write is all that a condition here is about: so they count in `If-Match`, too.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import type { WriteCondition } from '../../data/write-api.ts';
import type { ValueFormat } from './media-type.ts';

export function formatETag(position: Position, format: ValueFormat): string {
  return `"${formatPosition(position)}${format === 'json' ? JSON_SUFFIX : ''}"`;
}

/** @throws ShiplogError `bad-request` where a header is not a list of ETags. */
export function writeConditionOf(headers: IncomingHttpHeaders): WriteCondition {
  const ifMatch = headers['if-match'];
  const ifNoneMatch = headers['if-none-match'];
  if (ifMatch === undefined && ifNoneMatch === undefined) return UNCONDITIONAL;
  return {
    ...(ifMatch === undefined ? {} : { ifMatch: positionsOf(parseETags('If-Match', ifMatch)) }),
    ...(ifNoneMatch === undefined
      ? {}
      : { ifNoneMatch: positionsOf(parseETags('If-None-Match', ifNoneMatch)) }),
  };
}

export type ReadVerdict = 'send' | 'not-modified' | 'precondition-failed';

/**
 * Judges a read of a key that exists. `If-None-Match` asks whether the client's copy is still good, so
 * there the ETag of the other form does not count: a copy in the other form is none of this one.
 * @throws ShiplogError `bad-request` where a header is not a list of ETags.
 */
export function judgeRead(
  headers: IncomingHttpHeaders,
  position: Position,
  format: ValueFormat,
): ReadVerdict {
  const ifMatch = headers['if-match'];
  if (ifMatch !== undefined) {
    const wanted = positionsOf(parseETags('If-Match', ifMatch));
    if (wanted !== '*' && !wanted.some((each) => formatPosition(each) === formatPosition(position))) {
      return 'precondition-failed';
    }
  }
  const ifNoneMatch = headers['if-none-match'];
  if (ifNoneMatch !== undefined) {
    const held = parseETags('If-None-Match', ifNoneMatch);
    const current = formatETag(position, format);
    if (held === '*' || held.some((each) => `"${each}"` === current)) return 'not-modified';
  }
  return 'send';
}

export const JSON_SUFFIX = '+json';
/** Of a write without such headers. */
export const UNCONDITIONAL: WriteCondition = {};
/** As Apache, Caddy and Jetty add it, inside the quotes. */
const COMPRESSION_SUFFIX = /--?(?:gzip|br|zstd|deflate)$/;

/** What stands between the quotes of each, as this node has sent it. */
function parseETags(header: string, text: string): '*' | readonly string[] {
  if (text.trim() === '*') return '*';
  const tags: string[] = [];
  // One element or none, then a comma or the end. Sticky, so that whatever else stands there is noticed.
  const element = /[ \t]*(?:(?:W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[ \t]*)?(?:,|$)/y;
  while (element.lastIndex < text.length) {
    const at = element.lastIndex;
    const match = element.exec(text);
    if (match === null) {
      throw new ShiplogError(
        'bad-request',
        `${header} has ${JSON.stringify(text.slice(at, at + 40))} at position ${at}, ` +
          'expected * or ETags in double quotes, like "1.c04d-42"',
      );
    }
    if (match[1] !== undefined) tags.push(match[1].replace(COMPRESSION_SUFFIX, ''));
  }
  return tags;
}

function positionsOf(tags: '*' | readonly string[]): '*' | readonly Position[] {
  if (tags === '*') return '*';
  return tags
    .map((tag) => parsePosition(tag.endsWith(JSON_SUFFIX) ? tag.slice(0, -JSON_SUFFIX.length) : tag))
    .filter((position) => position !== undefined);
}
