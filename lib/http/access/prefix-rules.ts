/**
 * Says how each route respects the prefixes of a limited token. A route that needs a token and is missing
 * from the table refuses such a token: `/snapshot`, `/metrics` and `/traffic` do, as they tell of all keys.
 *
 * A rule is applied before the route runs: by middleware/admission.ts to every request behind Koa, and by
 * `DataCalls` to every data call, whether it comes from Koa, the fast path or a replica.
 */
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { Query, RANGE_PARAMETERS } from '../request/query.ts';
import { watchParametersOf } from '../request/watch-parameters.ts';
import type { Grant } from './grant.ts';
import { routeNameOf } from './route-scopes.ts';

/** The parts of a URL that name keys. */
export interface KeysInUrl {
  /** The decoded key in the path. Only a route that takes a key may read it. */
  readonly key: ByteRange;
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
}

/** @throws ShiplogError `prefix-required`, or the error that the route has for an invalid key or query. */
export type PrefixRule = (grant: Grant, url: KeysInUrl) => void;

export const PREFIX_RULES: Readonly<Record<string, PrefixRule>> = {
  'GET /get/': keyInPath,
  'GET /history/': keyInPath,
  'GET /collection/': keyInPath,
  'POST /set/': keyInPath,
  'PUT /set/': keyInPath,
  'DELETE /del/': keyInPath,
  'POST /touch/': keyInPath,
  'POST /incr/': keyInPath,

  'GET /keys': rangeInQuery,
  'DELETE /keys': rangeInQuery,
  'POST /undo': keyOrRangeInQuery,
  'GET /export': prefixInQuery,
  'GET /usage': prefixInQuery,
  'GET /queues': prefixInQuery,
  'GET /watch': watchedKeys,

  'POST /mget': keysInBody,
  'POST /batch': keysInBody,
  'POST /redis': keysInBody,
  'POST /import': keysInBody,
  'POST /borrow': keysInBody,
  'POST /gateways': keysInBody,

  'GET /': noKeys,
  // The route looks the id up in the token's namespace.
  'GET /import': noKeys,
  // The route answers with `limitedStatusOf`.
  'GET /status': noKeys,
  // The route leaves out the gateways of other sites.
  'GET /gateways': noKeys,
};

export function prefixRuleOf(method: string, route: string): PrefixRule {
  return PREFIX_RULES[routeNameOf(method, route)] ?? refuse;
}

function keyInPath(grant: Grant, { key }: KeysInUrl): void {
  grant.checkKey(key);
}

function rangeInQuery(grant: Grant, url: KeysInUrl): void {
  grant.checkRange(queryOf(url).keyTexts(RANGE_PARAMETERS));
}

function keyOrRangeInQuery(grant: Grant, url: KeysInUrl): void {
  const key = queryOf(url).get('key');
  if (key === undefined) rangeInQuery(grant, url);
  else grant.checkKey(key);
}

function prefixInQuery(grant: Grant, url: KeysInUrl): void {
  grant.checkRange(queryOf(url).keyTexts(['prefix']));
}

function watchedKeys(grant: Grant, { search }: KeysInUrl): void {
  const { prefixes, keys } = watchParametersOf(search.slice(1), {});
  // A watch that names nothing covers all keys.
  if (prefixes.length + keys.length === 0) grant.checkRange({});
  for (const prefix of prefixes) grant.checkRange({ prefix });
  for (const key of keys) grant.checkKey(key);
}

/** The body has not been read yet. The route calls `Grant.checkKey` for each key that it parses. */
function keysInBody(): void {}

function noKeys(): void {}

function refuse(grant: Grant): never {
  throw grant.refusal('this call needs a token without prefixes');
}

function queryOf({ search }: KeysInUrl): Query {
  return new Query(search.slice(1));
}
