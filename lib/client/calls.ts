/**
 * Describes each data call as an HTTP request and a parser for its response. This module sends nothing, so
 * that `Client` and `ShiplogClient` can share it.
 */
import { CodedError } from '../base/coded-error.ts';
import type {
  BatchOperation,
  BatchWritten,
  Counted,
  Entry,
  IncrementOptions,
  KeysDocument,
  KeysOptions,
  KeysRange,
  ReadOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from './call-types.ts';

export interface CallRequest {
  readonly method: string;
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly isWrite?: true;
  /** If set, a missing key gives the result undefined instead of an error. */
  readonly mayBeAbsent?: true;
}

interface AnswerHeaders {
  get(name: string): string | null | undefined;
}

export interface Call<Result> extends CallRequest {
  /**
   * Parses a response with status 200.
   * @throws ShiplogError `peer-protocol` if the response does not have a node's format.
   */
  read(text: string, headers: AnswerHeaders): Result;
}

const SENDS_JSON = { 'content-type': 'application/json' };

export function get(key: string, { min }: ReadOptions = {}): Call<ReadValue | undefined> {
  const read = (value: string, headers: AnswerHeaders): ReadValue =>
    valueOf({ value, position: positionIn(headers), expires: headers.get('shiplog-expires') });
  return { method: 'GET', target: targetOf('get', key, { min }), mayBeAbsent: true, read };
}

export function getMany(keys: readonly string[]): Call<readonly (ReadValue | undefined)[]> {
  const read = (text: string): readonly (ReadValue | undefined)[] =>
    (parse(text) as { values: (Entry | { value: null })[] }).values.map((found) =>
      found.value === null ? undefined : valueOf(found),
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

export function incr(key: string, options: IncrementOptions): Call<Counted> {
  const { ack, by, max, ttl, window } = options;
  const read = (text: string, headers: AnswerHeaders): Counted => ({
    value: /^-?\d{1,19}$/.test(text) ? BigInt(text) : unexpected(text, 'a number'),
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
    read: (text) => parse(text) as BatchWritten,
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
    read: (text) => (parse(text) as { count: number }).count,
  };
}

export function document<Document>(target: string): Call<Document> {
  return {
    method: 'GET',
    target,
    headers: { accept: 'application/json' },
    read: (text) => parse(text) as Document,
  };
}

/**
 * Rethrows `refusal`, the error that a node responded with. The exception is `not-found` for a call that
 * allows a missing key: the result is then undefined.
 */
export function refused<Result>(call: Call<Result>, refusal: unknown): Result {
  if (call.mayBeAbsent === true && refusal instanceof CodedError && refusal.code === 'not-found') {
    return undefined as Result;
  }
  throw refusal;
}

export function batchCondition({ ifPosition }: WriteOptions): Pick<BatchOperation, 'ifMatch' | 'ifAbsent'> {
  return ifPosition === undefined ? {} : ifPosition === null ? { ifAbsent: true } : { ifMatch: ifPosition };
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

function conditionOf({ ifPosition }: WriteOptions): Readonly<Record<string, string>> {
  return ifPosition === undefined
    ? {}
    : ifPosition === null
      ? { 'if-none-match': '*' }
      : { 'if-match': `"${ifPosition}"` };
}

function valueOf({
  value,
  position,
  expires,
}: Omit<ReadValue, 'expires'> & { readonly expires?: string | null | undefined }): ReadValue {
  return expires == null ? { value, position } : { value, position, expires };
}

function writtenIn(_text: string, headers: AnswerHeaders): Written {
  const level = headers.get('shiplog-ack') ?? 'local';
  // At `ack=memory` the node responds before the write has a log position, so return null. The position in
  // the headers is only the node's current one.
  if (level === 'memory') return { position: null, ack: level };
  return {
    position: positionIn(headers),
    ack:
      level === 'local'
        ? level
        : /^\d{1,4}$/.test(level)
          ? Number(level)
          : unexpected(level, 'a level as Shiplog-Ack'),
  };
}

/**
 * Returns the position of the key's last write, from the ETag. If there is no ETag, it falls back to the
 * `Shiplog-Position` header.
 */
function positionIn(headers: AnswerHeaders): string {
  const etag = headers.get('etag') ?? '';
  return (
    /^(?:W\/)?"(.*)"$/.exec(etag)?.[1] ??
    headers.get('shiplog-position') ??
    unexpected(etag, 'a position in the headers')
  );
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return unexpected(text, 'JSON');
  }
}

function unexpected(text: string, expected: string): never {
  throw new CodedError('peer-protocol', `got ${JSON.stringify(text.slice(0, 80))}, expected ${expected}`, {
    status: 502,
  });
}
