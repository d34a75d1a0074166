/**
 * Describes each data call as an HTTP request and a parser for its response. This module sends nothing, so
 * that `Client` and `ShiplogClient` can share it.
 */
import { SEES_FILLS_HEADER } from '../../protocol/eviction-bound.ts';
import { CodedError } from '../../base/coded-error.ts';
import type {
  BatchOperation,
  BatchWritten,
  Counted,
  KeysDocument,
  KeysOptions,
  KeysRange,
  ReadLevel,
  ReadOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
  BatchCheck,
} from '../call-types.ts';
import { binaryValue, isNotFound, parseJson, unexpected } from '../errors.ts';
import type { HttpRequest, ResponseHeaders } from '../request/channel.ts';
import type { Exchange } from '../request/exchange.ts';
import { warnOnce } from '../warnings.ts';
import { type ValueFields, base64Of, bytesIn, bytesOf, isBytes, sendable, textOf } from './bytes.ts';

/**
 * The client limits its requests in flight by lane. So writes that wait for a primary do not hold up reads,
 * and a burst of writes does not hold up the renewal of a lock.
 */
export type RequestLane = 'read' | 'write' | 'lock' | 'transaction';

export interface CallRequest extends HttpRequest {
  readonly body?: string | Uint8Array;
  readonly isWrite?: true;
  /** Set this if nodes ignore the write's idempotency key, so that each attempt is executed. */
  readonly ignoresIdempotencyKey?: true;
  /** If set, a missing key gives the result undefined instead of an error. */
  readonly mayBeAbsent?: true;
  /** Set this if the caller reads the response as it arrives, so that the call's signal has to end it at once. */
  readonly isStreamed?: true;
  /** Replaces the client's read level for this request. */
  readonly level?: ReadLevel | undefined;
  /** By default, `isWrite` decides the lane. */
  readonly lane?: RequestLane;
  /** By default, each write gets a new idempotency key. */
  readonly idempotencyKey?: string;
  /** Lists the keys that a write changes. A write without this function takes no part in `InDoubtWrites`. */
  readonly writtenKeys?: (() => readonly string[]) | undefined;
  /** Set this if the write may change any key under a prefix, beside its `writtenKeys`. */
  readonly anyKeyUnder?: string | undefined;
  /** Set this if a proxy or a replica may refuse the route for good. The call then fails at once. */
  readonly mayLackRoute?: true;
  /**
   * A node keeps no idempotency record of some answers, so a late first attempt could still run after its retry. Given
   * such a result, this function returns the headers with which a repeat demands a record. Otherwise it returns undefined.
   */
  readonly headersForRecord?: (result: unknown) => Readonly<Record<string, string>> | undefined;
  /** The write's ack level. The client also uses it to resolve earlier in-doubt writes of the same keys. */
  readonly ack?: WriteOptions['ack'];
}

export interface Call<Result> extends CallRequest {
  /**
   * Parses a response with status 200.
   * @throws ShiplogError `peer-protocol` if the response does not have a node's format.
   */
  read(body: Uint8Array, headers: ResponseHeaders): Result;
}

/** The amount, the limit and the lifetime of an increment. */
type Counting = Pick<Extract<BatchOperation, { readonly incr: string }>, 'by' | 'max' | 'ttl' | 'window'>;

/** A set whose caller has encoded the value already. */
export interface Base64Set {
  readonly set: string;
  readonly base64: string;
}

/** One key in the response of `POST /mget`. For a missing key, `value` is null. */
type Fetched = ValueFields & Omit<ReadValue, 'value'>;

const SENDS_JSON = { 'content-type': 'application/json' };
const UTF8 = new TextDecoder();

/** Reads a value as text. A value that is not UTF-8 gives the error `binary-value`. */
export function get(key: string, options: ReadOptions = {}): Call<ReadValue | undefined> {
  return getAs(key, options, (body) => {
    const text = textOf(body);
    if (text === undefined) throw binaryValue(key);
    return text;
  });
}

export function getBytes(key: string, options: ReadOptions = {}): Call<ReadValue<Uint8Array> | undefined> {
  return getAs(key, options, bytesOf);
}

/** Reads values as text. The node refuses the call with `binary-value` if a value is not UTF-8. */
export function getMany(keys: readonly string[]): Call<readonly (ReadValue | undefined)[]> {
  return getManyAs(keys, undefined, ({ value }) => value ?? undefined);
}

export function getManyBytes(keys: readonly string[]): Call<readonly (ReadValue<Uint8Array> | undefined)[]> {
  return getManyAs(keys, 'base64', bytesIn);
}

/** @param query `values=false`, or `bytes=base64` for a node that can only answer with the values. */
export function getVersions(
  keys: readonly string[],
  query: 'values=false' | 'values=false&absence=true' | 'bytes=base64',
): Call<readonly (Omit<ReadValue, 'value'> | undefined)[]> {
  return {
    method: 'POST',
    target: `/mget?${query}`,
    headers: SENDS_JSON,
    body: JSON.stringify({ keys }),
    read: (body) =>
      documentWithList<{ values: Fetched[] }>(body, 'values', keys.length).values.map(
        ({ value, position, expires }) =>
          value === null ? undefined : { position, ...(expires !== undefined && { expires }) },
      ),
  };
}

export function set(key: string, value: string | Uint8Array, options: SetOptions): Call<Written> {
  const { expires, ack } = options;
  const ttl = ttlOf(options);
  // Only `/batch` accepts an absolute expiry time.
  if (expires !== undefined) {
    return { ...batch([{ set: key, value, expires, ...batchCondition(options) }], options), read: writtenIn };
  }
  const type = isBytes(value) ? 'application/octet-stream' : 'text/plain; charset=utf-8';
  return {
    method: 'POST',
    target: targetOf('set', key, { ack, ttl }),
    headers: { 'content-type': type, ...conditionOf(options) },
    body: value,
    isWrite: true,
    writtenKeys: () => [key],
    ack,
    read: writtenIn,
  };
}

/** Returns the `ttl` to send with a set. A node refuses a `ttl` beside `expires`, so `expires` wins. */
export function ttlOf({ ttl, expires }: SetOptions): string | undefined {
  if (ttl === undefined || expires === undefined) return ttl;
  warnOnce('set got both ttl and expires, and ignores ttl');
  return undefined;
}

export function del(key: string, options: WriteOptions): Call<Written | undefined> {
  return {
    method: 'DELETE',
    target: targetOf('del', key, { ack: options.ack }),
    headers: conditionOf(options),
    isWrite: true,
    writtenKeys: () => [key],
    ack: options.ack,
    mayBeAbsent: true,
    read: writtenIn,
  };
}

export function touch(key: string, ttl: string, options: WriteOptions): Call<Written | undefined> {
  return { ...del(key, options), method: 'POST', target: targetOf('touch', key, { ack: options.ack, ttl }) };
}

export function incr(key: string, options: WriteOptions & Counting): Call<Counted> {
  const { ack, by, max, ttl, window } = options;
  const read = (body: Uint8Array, headers: ResponseHeaders): Counted => ({
    value: countIn(UTF8.decode(body)),
    ...writtenIn(body, headers),
  });
  const target = targetOf('incr', key, { ack, by, max, ttl, window });
  return {
    method: 'POST',
    target,
    headers: conditionOf(options),
    isWrite: true,
    writtenKeys: () => [key],
    ack,
    read,
  };
}

export function batch(
  operations: readonly (BatchOperation<string | Uint8Array> | BatchCheck | Base64Set)[],
  { ack }: WriteOptions,
  furtherFields?: object,
): Call<BatchWritten> {
  return {
    method: 'POST',
    target: `/batch${queryOf({ ack })}`,
    headers: SENDS_JSON,
    body: JSON.stringify({ ...furtherFields, operations: operations.map(withoutBytes) }),
    isWrite: true,
    writtenKeys: () => keysWrittenBy(operations),
    ack,
    read: (body) => documentWithList<BatchWritten>(body, 'results', operations.length),
  };
}

/** Returns the request with a level of its own, if one is given. */
export function atLevel<Request extends CallRequest>(
  request: Request,
  level: ReadLevel | undefined,
): Request {
  return level === undefined ? request : { ...request, level };
}

/** Lets the primary answer a write before its sync, if it is a fill. */
export function askingForFill<Result>(write: Call<Result>): Call<Result> {
  return { ...write, headers: { ...write.headers, [SEES_FILLS_HEADER]: 'true' } };
}

/** Returns the keys that the operations change. It skips checks, and operations that a node would refuse. */
export function keysWrittenBy(operations: readonly unknown[]): string[] {
  return operations
    .map((operation) => {
      const fields = (operation ?? {}) as Readonly<Record<string, unknown>>;
      return fields['set'] ?? fields['del'] ?? fields['incr'] ?? fields['touch'];
    })
    .filter((key) => typeof key === 'string');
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
  bytes,
  min,
}: KeysOptions): Call<KeysDocument> {
  const query = queryOf({ prefix, from, before, reverse, delimiter, values, bytes, min, after, limit });
  return document(`/keys${query}`);
}

export function count({ prefix, from, before, min }: KeysRange & ReadOptions): Call<number> {
  return {
    ...document(`/keys${queryOf({ prefix, from, before, min, count: true })}`),
    read: (body) => (parseJson(UTF8.decode(body)) as { count: number }).count,
  };
}

export function document<Document>(target: string): Call<Document> {
  return {
    method: 'GET',
    target,
    headers: { accept: 'application/json' },
    read: (body) => parseJson(UTF8.decode(body)) as Document,
  };
}

/**
 * Reads the response to a call, and returns the call's result.
 * @throws the node's error, except for `not-found` if the call allows a missing key.
 */
export async function resultOf<Result>(call: Call<Result>, exchange: Exchange): Promise<Result> {
  if (exchange.status === 200) return call.read(await exchange.bytes(), exchange.headers);
  const body = await exchange.text();
  // A missing key is common, and the stack trace of an error is costly.
  if (call.mayBeAbsent === true && isNotFound(body)) return undefined as Result;
  throw exchange.refusalIn(body);
}

/**
 * Returns the position that a conditional write expects, null if the key must be absent, or undefined for a
 * write without a condition.
 * @throws ShiplogError `bad-request` if the options contradict each other.
 */
export function expectedPositionOf({ ifPosition, ifAbsent }: WriteOptions): string | null | undefined {
  if (!ifAbsent) return ifPosition;
  if (ifPosition == null) return null;
  throw new CodedError('bad-request', 'ifAbsent and ifPosition are both there, expected one of them');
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
    if (given === undefined) continue;
    for (const value of Array.isArray(given) ? given : [given]) {
      query += `${query === '' ? '?' : '&'}${name}=${encodeURIComponent(String(value))}`;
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

/** Returns the operation in its JSON form, in which a value that is not UTF-8 is base64. */
function withoutBytes(operation: object): object {
  if (!isBytes((operation as { readonly value?: unknown } | null)?.value)) return operation;
  const { value: given, ...others } = operation as { readonly value: Uint8Array };
  const value = sendable(given);
  return typeof value === 'string' ? { ...others, value } : { ...others, base64: base64Of(value) };
}

function getAs<Value>(
  key: string,
  { min }: ReadOptions,
  valueIn: (body: Uint8Array) => Value,
): Call<ReadValue<Value> | undefined> {
  const read = (body: Uint8Array, headers: ResponseHeaders): ReadValue<Value> =>
    readValueOf(valueIn(body), positionIn(headers), headers.get('shiplog-expires'));
  return { method: 'GET', target: targetOf('get', key, { min }), mayBeAbsent: true, read };
}

/** @param valueIn returns undefined for a missing key. */
function getManyAs<Value>(
  keys: readonly string[],
  bytes: 'base64' | undefined,
  valueIn: (fetched: Fetched) => Value | undefined,
): Call<readonly (ReadValue<Value> | undefined)[]> {
  const read = (body: Uint8Array): readonly (ReadValue<Value> | undefined)[] =>
    documentWithList<{ values: Fetched[] }>(body, 'values', keys.length).values.map((fetched) => {
      const value = valueIn(fetched);
      return value === undefined ? undefined : readValueOf(value, fetched.position, fetched.expires);
    });
  const target = `/mget${queryOf({ bytes })}`;
  return { method: 'POST', target, headers: SENDS_JSON, body: JSON.stringify({ keys }), read };
}

function readValueOf<Value>(
  value: Value,
  position: string,
  expires: string | null | undefined,
): ReadValue<Value> {
  return expires == null ? { value, position } : { value, position, expires };
}

function writtenIn(_body: Uint8Array, headers: ResponseHeaders): Written {
  const level = headers.get('shiplog-ack') ?? 'local';
  // At `ack=memory` the write has no position yet. The one in the headers is only the node's current one.
  if (level === 'memory') return { position: null, ack: level };
  const position = positionIn(headers);
  if (level === 'local') return { position, ack: level };
  if (!/^\d{1,4}$/.test(level)) unexpected(level, 'a level as Shiplog-Ack');
  return { position, ack: Number(level) };
}

/** Returns the position of the key's last write. */
function positionIn(headers: ResponseHeaders): string {
  const etag = headers.get('etag') ?? '';
  return (
    /^(?:W\/)?"(.*)"$/.exec(etag)?.[1] ??
    headers.get('shiplog-position') ??
    unexpected(etag, 'a position in the headers')
  );
}

/** Parses a JSON response that must have a list of `length` items in the field `name`. */
export function documentWithList<Document>(
  body: Uint8Array,
  name: keyof Document & string,
  length: number,
): Document {
  const text = UTF8.decode(body);
  const parsed = parseJson(text) as Document | null;
  const list = parsed?.[name];
  return Array.isArray(list) && list.length === length ? parsed! : unexpected(text, `${length} ${name}`);
}
