/**
 * The ways in which a route can respect the prefixes of a limited token.
 *
 * A rule is applied before the route runs: by middleware/admission.ts to every request behind Koa, and by
 * `DataCalls` to every data call, whether it comes from Koa, the fast path or a replica.
 */
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { Query, RANGE_PARAMETERS } from '../request/query.ts';
import { watchParametersOf } from '../request/watch-parameters.ts';
import type { Grant } from './grant.ts';

/** The parts of a URL that name keys. */
export interface KeysInUrl {
  /** The decoded key in the path. Only a route that takes a key may read it. */
  readonly key: ByteRange;
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
}

/** @throws ShiplogError `prefix-required`, or the error that the route has for an invalid key or query. */
export type PrefixRule = (grant: Grant, url: KeysInUrl) => void;

export function keyInPath(grant: Grant, { key }: KeysInUrl): void {
  grant.checkKey(key);
}

export function rangeInQuery(grant: Grant, url: KeysInUrl): void {
  grant.checkRange(queryOf(url).keyTexts(RANGE_PARAMETERS));
}

export function keyOrRangeInQuery(grant: Grant, url: KeysInUrl): void {
  const key = queryOf(url).get('key');
  if (key === undefined) rangeInQuery(grant, url);
  else grant.checkKey(key);
}

export function prefixInQuery(grant: Grant, url: KeysInUrl): void {
  grant.checkRange(queryOf(url).keyTexts(['prefix']));
}

export function watchedKeys(grant: Grant, { search }: KeysInUrl): void {
  const { prefixes, keys } = watchParametersOf(search.slice(1), {});
  // A watch that names nothing covers all keys.
  if (prefixes.length + keys.length === 0) grant.checkRange({});
  for (const prefix of prefixes) grant.checkRange({ prefix });
  for (const key of keys) grant.checkKey(key);
}

/** The body has not been read yet. The route calls `Grant.checkKey` for each key that it parses. */
export function keysInBody(): void {}

export function noKeys(): void {}

export function refuseLimited(grant: Grant): never {
  throw grant.refusal('this call needs a token without prefixes');
}

function queryOf({ search }: KeysInUrl): Query {
  return new Query(search.slice(1));
}
