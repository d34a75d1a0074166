/**
 * Formats ETags and evaluates conditional requests. A key's ETag is the position of its last write, with a suffix
 * if the value is sent as JSON.
 *
 * `If-Match` accepts it with or without that suffix, and also as compressing proxies change it: weak, or with a
 * suffix such as `-gzip`. No other form matches.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import type { WriteCondition } from '../../services/write-api.ts';
import type { ValueFormat } from './media-type.ts';

export function formatETag(position: Position, format: ValueFormat): string {
  return `"${formatPosition(position)}${format === 'json' ? JSON_SUFFIX : ''}"`;
}

/** @throws ShiplogError `bad-request` if `If-Match` or `If-None-Match` is not a list of ETags. */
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
 * Evaluates `If-Match` and `If-None-Match` for a read of an existing key. For `If-None-Match`, the format
 * must match too: a client that has cached the value as text does not have it as JSON.
 * @throws ShiplogError `bad-request` if a header is not a list of ETags.
 */
export function evaluateRead(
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
/** The condition of a write that has neither `If-Match` nor `If-None-Match`. */
export const UNCONDITIONAL: WriteCondition = {};
/** The suffix that Apache, Caddy and Jetty add inside an ETag's quotes when they compress a response. */
const COMPRESSION_SUFFIX = /--?(?:gzip|br|zstd|deflate)$/;

/**
 * Parses a list of ETags. It strips the quotes, the weak prefix `W/`, and any compression suffix such as
 * `-gzip`.
 */
function parseETags(header: string, text: string): '*' | readonly string[] {
  if (text.trim() === '*') return '*';
  const tags: string[] = [];
  // Matches an optional ETag followed by a comma or the end. The sticky flag keeps it from skipping invalid
  // text.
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
