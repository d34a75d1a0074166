/** Parses the parameters of `GET /watch`. */
import type { IncomingHttpHeaders } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { checkKey } from '../../protocol/json-document.ts';
import { LIMITS } from '../../base/limits.ts';
import { OUTLINE_HEADER } from '../../protocol/watch-outline.ts';
import type { WatchRequest } from '../../services/watch/watch-api.ts';
import {
  BYTES_PARAMETER,
  type Freshness,
  READ_PARAMETERS,
  acceptsBase64,
  parametersOf,
  positionOf,
} from './parameters.ts';
import { Query } from './query.ts';

const SINGLE_PARAMETERS = [...READ_PARAMETERS, 'after', 'initial', 'values', 'limit', BYTES_PARAMETER];
export const WATCH_PARAMETERS = ['prefix', 'key', ...SINGLE_PARAMETERS];

export interface WatchParameters extends WatchRequest {
  readonly freshness: Freshness;
  /** True if the client accepts binary values as base64. Otherwise the first one ends the response. */
  readonly hasBase64: boolean;
  /** The response ends after this many changes, or more, because a batch is never split. It may be Infinity. */
  readonly limit: number;
  /** The response ends once no key has changed for this long. Infinity means no such timeout. */
  readonly quietMs: number;
}

/** @throws ShiplogError `unknown-parameter`, `bad-request`, `bad-key`. */
export function watchParametersOf(query: string, headers: IncomingHttpHeaders): WatchParameters {
  const {
    prefix = [],
    key = [],
    other = [],
  } = Object.groupBy(query.split('&'), (field) => /^(prefix|key)=/.exec(field)?.[1] ?? 'other');
  if (prefix.length + key.length > LIMITS.watchedRangesMax) {
    throw new ShiplogError(
      'bad-request',
      `the query has ${prefix.length + key.length} prefixes and keys, ` +
        `expected at most ${LIMITS.watchedRangesMax}`,
    );
  }
  const parameters = new Query(other.join('&'));
  const freshness = parametersOf(parameters, headers, SINGLE_PARAMETERS);
  const limit = parameters.matching('limit', /^[1-9]\d{0,14}$/, 'a number from 1 on');
  const outline = headers[OUTLINE_HEADER];
  return {
    prefixes: prefix
      .map((field) => new Query(field).get('prefix')!)
      .map((text) => text && checkKey(text, 'prefix')),
    keys: key.map((field) => checkKey(new Query(field).get('key'), 'key')),
    start: startOf(parameters, headers['last-event-id']),
    hasValues: parameters.flag('values', true),
    ...(typeof outline === 'string' && { outlineExcept: new Query(`prefix=${outline}`).get('prefix') }),
    hasBase64: acceptsBase64(parameters),
    freshness,
    limit: Number(limit ?? Number.POSITIVE_INFINITY),
    quietMs: parameters.has('wait') ? freshness.waitMs : Number.POSITIVE_INFINITY,
  };
}

/**
 * Decides where a watch starts. `Last-Event-ID` overrides the query, because a browser's EventSource
 * reconnects with its original URL and reports its progress only in that header.
 */
function startOf(parameters: Query, lastEventId: string | string[] | undefined): WatchRequest['start'] {
  const after = parameters.get('after');
  const isInitial = parameters.flag('initial');
  if (isInitial && after !== undefined) {
    throw new ShiplogError(
      'bad-request',
      "initial and after can't be combined: initial starts with the current rows",
    );
  }
  if (typeof lastEventId === 'string' && lastEventId !== '') return positionOf('Last-Event-ID', lastEventId);
  if (after !== undefined) return positionOf('after', after);
  return isInitial ? 'initial' : 'now';
}
