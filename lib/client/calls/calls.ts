/**
 * Describes each data call as an HTTP request and a parser for its response. This module sends nothing, so
 * that `Client` and `ShiplogClient` can share it.
 */
import { CodedError } from '../../base/coded-error.ts';
import type {
  BatchOperation,
  BatchWritten,
  Counted,
  Entry,
  KeysDocument,
  KeysOptions,
  KeysRange,
  ReadOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from '../call-types.ts';
import { parseJson, unexpected } from '../errors.ts';
import type { HttpRequest, ResponseHeaders } from '../request/channel.ts';
import type { Exchange } from '../request/exchange.ts';
import { expectedPositionOf } from './arguments.ts';

/**
 * The client limits its requests in flight for each lane separately. So writes that wait for a primary do not
 * hold up reads, and a burst of writes does not hold up the renewal of a lock.
 */
export type RequestLane = 'read' | 'write' | 'lock';

export interface CallRequest extends HttpRequest {
  readonly body?: string;
  readonly isWrite?: true;
  /** If set, a missing key gives the result undefined instead of an error. */
  readonly mayBeAbsent?: true;
  /** By default, `isWrite` decides the lane. */
  readonly lane?: RequestLane;
  /** By default, each write gets a new idempotency key. */
  readonly idempotencyKey?: string;
}

export interface Call<Result> extends CallRequest {
  /**
   * Parses a response with status 200.
   * @throws ShiplogError `peer-protocol` if the response does not have a node's format.
   */
  read(text: string, headers: ResponseHeaders): Result;
}

/** The amount, the limit and the lifetime of an increment. */
type Counting = Pick<Extract<BatchOperation, { readonly incr: string }>, 'by' | 'max' | 'ttl' | 'window'>;

const SENDS_JSON = { 'content-type': 'application/json' };

export function get(key: string, { min }: ReadOptions = {}): Call<ReadValue | undefined> {
  const read = (value: string, headers: ResponseHeaders): ReadValue =>
    valueOf({ value, position: positionIn(headers), expires: headers.get('shiplog-expires') });
  return { method: 'GET', target: targetOf('get', key, { min }), mayBeAbsent: true, read };
}

export function getMany(keys: readonly string[]): Call<readonly (ReadValue | undefined)[]> {
  const read = (text: string): readonly (ReadValue | undefined)[] =>
    documentWithList<{ values: (Entry | { value: null })[] }>(text, 'values', keys.length).values.map(
      (found) => (found.value === null ? undefined : valueOf(found)),
    );
  return { method: 'POST', target: '/mget', headers: SENDS_JSON, body: JSON.stringify({ keys }), read };
}

export function set(key: string, value: string, options: SetOptions): Call<Written> {
  const { ttl, expires, ack } = options;
  // Send a set with `expires` as a batch of one, because only `/batch` accepts an absolute expiry time.
  if (expires !== undefined) {
    return { ...batch([{ set: key, value, expires, ...batchCondition(options) }], options), read: writtenIn };
  }
  return {
    method: 'POST',
    target: targetOf('set', key, { ack, ttl }),
    headers: { 'content-type': 'text/plain; charset=utf-8', ...conditionOf(options) },
    body: value,
    isWrite: true,
    read: writtenIn,
  };
}

export function del(key: string, options: WriteOptions): Call<Written | undefined> {
  return {
    method: 'DELETE',
    target: targetOf('del', key, { ack: options.ack }),
    headers: conditionOf(options),
    isWrite: true,
    mayBeAbsent: true,
    read: writtenIn,
  };
}

export function touch(key: string, ttl: string, options: WriteOptions): Call<Written | undefined> {
  return { ...del(key, options), method: 'POST', target: targetOf('touch', key, { ack: options.ack, ttl }) };
}

export function incr(key: string, options: WriteOptions & Counting): Call<Counted> {
  const { ack, by, max, ttl, window } = options;
  const read = (text: string, headers: ResponseHeaders): Counted => ({
    value: countIn(text),
    ...writtenIn(text, headers),
  });
  const target = targetOf('incr', key, { ack, by, max, ttl, window });
  return { method: 'POST', target, headers: conditionOf(options), isWrite: true, read };
}

export function batch(operations: readonly BatchOperation[], { ack }: WriteOptions): Call<BatchWritten> {
  return {
    method: 'POST',
    target: `/batch${queryOf({ ack })}`,
    headers: SENDS_JSON,
    body: JSON.stringify({ operations }),
    isWrite: true,
    read: (text) => documentWithList<BatchWritten>(text, 'results', operations.length),
  };
}

export function keys({
  prefix,
  from,
  before,
  after,
  limit,
  reverse,
  delimiter,
  values,
  min,
}: KeysOptions): Call<KeysDocument> {
  return document(`/keys${queryOf({ prefix, from, before, reverse, delimiter, values, min, after, limit })}`);
}

export function count({ prefix, from, before, min }: KeysRange & ReadOptions): Call<number> {
  return {
    ...document(`/keys${queryOf({ prefix, from, before, min, count: true })}`),
    read: (text) => (parseJson(text) as { count: number }).count,
  };
}

export function document<Document>(target: string): Call<Document> {
  return {
    method: 'GET',
    target,
    headers: { accept: 'application/json' },
    read: (text) => parseJson(text) as Document,
  };
}

/**
 * Reads the response to a call, and returns the call's result.
 * @throws the node's error, except for `not-found` if the call allows a missing key.
 */
export async function resultOf<Result>(call: Call<Result>, exchange: Exchange): Promise<Result> {
  if (exchange.status === 200) return call.read(await exchange.text(), exchange.headers);
  const refusal = await exchange.refusal();
  if (call.mayBeAbsent === true && refusal.code === 'not-found') return undefined as Result;
  throw refusal;
}

export function batchCondition(options: WriteOptions): Pick<BatchOperation, 'ifMatch' | 'ifAbsent'> {
  const position = expectedPositionOf(options);
  if (position === undefined) return {};
  return position === null ? { ifAbsent: true } : { ifMatch: position };
}

/** Parses the value of a counter in a response. */
export function countIn(text: string): bigint {
  return /^-?\d{1,19}$/.test(text) ? BigInt(text) : unexpected(text, 'a number');
}

type Parameters = Readonly<
  Record<string, string | number | bigint | boolean | readonly string[] | undefined>
>;

/** Returns a query string with its leading `?`, or an empty string. An array becomes a repeated parameter. */
export function queryOf(parameters: Parameters): string {
  let query = '';
  for (const name in parameters) {
    const given = parameters[name];
    if (given !== undefined) {
      for (const value of [given].flat()) {
        query += `${query === '' ? '?' : '&'}${name}=${encodeURIComponent(String(value))}`;
      }
    }
  }
  return query;
}

function targetOf(route: string, key: string, parameters: Parameters): string {
  return `/${route}/${encodeURIComponent(key)}${queryOf(parameters)}`;
}

function conditionOf(options: WriteOptions): Readonly<Record<string, string>> {
  const position = expectedPositionOf(options);
  if (position === undefined) return {};
  if (position === null) return { 'if-none-match': '*' };
  // `fetch` refuses such a header with an error that looks like a failure of the network.
  if (/[^ -~]/.test(position)) {
    throw new CodedError('bad-request', `ifPosition is ${JSON.stringify(position)}, expected a position`);
  }
  return { 'if-match': `"${position}"` };
}

function valueOf({
  value,
  position,
  expires,
}: Omit<ReadValue, 'expires'> & { readonly expires?: string | null | undefined }): ReadValue {
  return expires == null ? { value, position } : { value, position, expires };
}

function writtenIn(_text: string, headers: ResponseHeaders): Written {
  const level = headers.get('shiplog-ack') ?? 'local';
  // At `ack=memory` the node responds before the write has a log position, so return null. The position in
  // the headers is only the node's current one.
  if (level === 'memory') return { position: null, ack: level };
  const position = positionIn(headers);
  if (level === 'local') return { position, ack: level };
  if (!/^\d{1,4}$/.test(level)) unexpected(level, 'a level as Shiplog-Ack');
  return { position, ack: Number(level) };
}

/**
 * Returns the position of the key's last write, from the ETag. If there is no ETag, it falls back to the
 * `Shiplog-Position` header.
 */
function positionIn(headers: ResponseHeaders): string {
  const etag = headers.get('etag') ?? '';
  return (
    /^(?:W\/)?"(.*)"$/.exec(etag)?.[1] ??
    headers.get('shiplog-position') ??
    unexpected(etag, 'a position in the headers')
  );
}

/** Parses a JSON response that must have a list of `length` items in the field `name`. */
function documentWithList<Document>(text: string, name: keyof Document & string, length: number): Document {
  const parsed = parseJson(text) as Document | null;
  const list = parsed?.[name];
  return Array.isArray(list) && list.length === length ? parsed! : unexpected(text, `${length} ${name}`);
}
