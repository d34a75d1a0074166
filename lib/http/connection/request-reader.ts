/**
 * A small, fast HTTP parser for data requests such as `/get` and `/set`. It accepts this grammar:
 *
 *   request = method " " route [ key ] [ "?" query ] " HTTP/1.1" CRLF *field CRLF [ body ]
 *   field   = name ":" *( SP / HTAB ) value *( SP / HTAB ) CRLF
 *   body    = as many bytes as Content-Length says
 *
 * Everything else is left to node:http: other line endings, folded lines, unusual or repeated lengths,
 * chunked bodies and upgrades. So the two parsers never disagree about where a request ends, which rules out
 * request smuggling between them. This parser does not interpret keys, parameters or bodies.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { isShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import { type DataCall, DataRequest, type Requester } from '../data/data-request.ts';
import { IDEMPOTENCY_KEY_LENGTH_MAX } from '../request/idempotency-key.ts';
import { strayInputIn } from '../request/stray-input.ts';
import { RequestHead } from '../data/request-head.ts';
import { methodsOf } from '../route.ts';

/** The reasons why `RequestReader` leaves a request to node:http, which then serves or refuses it. */
export const FOREIGN_REASONS = [
  'method',
  'target',
  'version',
  'field',
  'host',
  'connection',
  'length',
  /** The access token is missing or unknown, or does not allow the request's route. */
  'token',
  'large-head',
  'large-body',
] as const;
export type ForeignReason = (typeof FOREIGN_REASONS)[number];

export const HEAD_BYTES_MAX = 8 * KIB;
export const BODY_BYTES_MAX = 1 * MIB;

/** Recently parsed heads of all connections, by their text without the path's key and the value of `Idempotency-Key`. */
export type KnownHeads = Map<string, CachedHead>;
const KNOWN_HEADS_MAX = 512;

/** Parses the requests of one connection. It caches heads, because clients usually repeat their headers. */
export class RequestReader {
  readonly #starts: readonly Start[];
  readonly #headBytesMax: number;
  readonly #requester: Requester;
  /** Returns the current guard, which a reload may replace. */
  readonly #guard: () => WriteGuard;
  readonly #known: KnownHeads;
  /** The last head for each of `#starts`. If the next one matches, it need not be parsed. */
  readonly #remembered: (CachedHead | undefined)[] = [];

  constructor(
    starts: readonly Start[],
    headBytesMax: number,
    requester: Requester,
    guard: () => WriteGuard,
    known: KnownHeads = new Map(),
  ) {
    this.#starts = starts;
    this.#headBytesMax = Math.min(HEAD_BYTES_MAX, headBytesMax);
    this.#requester = requester;
    this.#guard = guard;
    this.#known = known;
  }

  /**
   * Parses the request that begins at `index`. Its body may extend beyond the end of `bytes`.
   * @returns the request; `partial` if the head is incomplete; or the reason to leave it to node:http.
   */
  next(bytes: Buffer, index: number): DataRequest | ForeignReason | 'partial' {
    const start = startAt(this.#starts, bytes, index);
    if (start === undefined) return this.#unfinished(bytes, index);
    const keyStart = index + start.bytes.length;
    const keyEnd = start.takesKey ? endOf(IN_KEY, bytes, keyStart) : keyStart;
    let remembered = this.#remembered[start.index];
    let bodyStart = remembered === undefined ? -1 : endOfHead(bytes, keyEnd, remembered);
    if (remembered === undefined || bodyStart === -1) {
      const read = this.#readRest(bytes, index, keyEnd, start);
      if (typeof read === 'string') return read;
      remembered = read;
      this.#remembered[start.index] = read;
      bodyStart = endOfHead(bytes, keyEnd, read);
    }
    if (bodyStart - index > this.#headBytesMax) return 'large-head';
    const { head, fields } = remembered;
    if (head.isLast && bodyStart + fields.bodyBytes < bytes.length) return 'connection';
    const refusal = this.#refusal(head);
    if (refusal !== undefined) return refusal;
    const request = new DataRequest(
      start.call,
      head,
      this.#requester,
      bytes,
      keyStart,
      keyEnd,
      bodyStart,
      bodyStart + fields.bodyBytes,
    );
    if (remembered.afterIdempotencyKey !== undefined) {
      request.idempotencyKey = bytes.toString(
        'latin1',
        keyEnd + remembered.rest.length,
        bodyStart - remembered.afterIdempotencyKey.length,
      );
    }
    return request;
  }

  /** Parses the part of the head after the key: the query, the HTTP version and the headers. */
  #readRest(
    bytes: Buffer,
    index: number,
    keyEnd: number,
    start: Start,
  ): CachedHead | ForeignReason | 'partial' {
    const searchEnd = bytes[keyEnd] === QUESTION_MARK ? endOf(IN_QUERY, bytes, keyEnd) : keyEnd;
    if (searchEnd === bytes.length) return this.#unfinished(bytes, index);
    if (bytes[searchEnd] !== SPACE) return 'target';
    const fieldsStart = searchEnd + VERSION.length;
    if (!matchesAt(bytes, searchEnd, VERSION)) {
      return fieldsStart > bytes.length ? this.#unfinished(bytes, index) : 'version';
    }
    // The search starts at the request line's own CRLF, because a request may have no headers.
    const lastLineEnd = bytes.indexOf(EMPTY_LINE, fieldsStart - CRLF.length);
    if (lastLineEnd === -1) return this.#unfinished(bytes, index);
    const end = lastLineEnd + EMPTY_LINE.length;
    if (end - index > this.#headBytesMax) return 'large-head';
    const text = bytes.toString('latin1', keyEnd, end);
    const named = IDEMPOTENCY_KEY.exec(text);
    const rest = named === null ? text : text.slice(0, named.index + named[1]!.length);
    const afterIdempotencyKey = named === null ? undefined : text.slice(named.index + named[0].length);
    const name = `${start.text}\n${rest}\n${afterIdempotencyKey ?? ''}`;
    const known = this.#known.get(name);
    if (known !== undefined) return known;

    const before = this.#remembered[start.index]?.fields;
    const fields =
      before !== undefined && matchesAt(bytes, fieldsStart, before.bytes)
        ? before
        : parseFields(bytes.subarray(fieldsStart, end), start.takesBody);
    if (typeof fields === 'string') return fields;
    const head = new RequestHead(start.method, start.call, text.slice(0, searchEnd - keyEnd), fields.headers);
    if (strayInputIn(start.call, head) !== undefined) return 'field';
    const read = {
      rest: Buffer.from(rest, 'latin1'),
      afterIdempotencyKey:
        afterIdempotencyKey === undefined ? undefined : Buffer.from(afterIdempotencyKey, 'latin1'),
      head,
      fields,
    };
    if (this.#known.size >= KNOWN_HEADS_MAX) this.#known.clear();
    this.#known.set(name, read);
    return read;
  }

  #refusal(head: RequestHead): ForeignReason | undefined {
    // Only Koa adds the headers that let a page of another origin see the response.
    if (head.origin !== undefined && this.#guard().listsOrigin(head.origin)) return 'field';
    try {
      head.checkAccess(this.#requester.access());
      head.checkOrigin(this.#guard());
      return undefined;
    } catch (error) {
      return isShiplogError(error, 'token-required') || isShiplogError(error, 'scope-required')
        ? 'token'
        : 'host';
    }
  }

  /** Returns `partial` if more bytes could still make the input a data request. */
  #unfinished(bytes: Buffer, index: number): ForeignReason | 'partial' {
    if (bytes.length - index > this.#headBytesMax) return 'large-head';
    const lengthMax = Math.max(...this.#starts.map(({ text }) => text.length));
    const beginning = bytes.toString('latin1', index, index + lengthMax);
    if (this.#starts.some(({ text }) => beginning.startsWith(text) || text.startsWith(beginning))) {
      return 'partial';
    }
    return this.#starts.some(({ method }) => beginning.startsWith(`${method} `)) ? 'target' : 'method';
  }
}

/** The text that a data request starts with: a method and a route, such as `GET /get/`. */
export interface Start {
  readonly index: number;
  readonly call: DataCall;
  readonly method: string;
  readonly takesKey: boolean;
  readonly takesBody: boolean;
  readonly text: string;
  readonly bytes: Buffer;
}

export function startsOf(calls: readonly DataCall[]): readonly Start[] {
  return calls
    .flatMap((call) => methodsOf(call).map((method) => ({ call, method })))
    .map(({ call, method }, index) => {
      const text = `${method} ${call.path}`;
      return {
        index,
        call,
        method,
        takesKey: call.path.endsWith('/'),
        takesBody: call.bodies !== 'none',
        text,
        bytes: Buffer.from(text),
      };
    });
}

const SPACE = 0x20;
const QUESTION_MARK = 0x3f;
const VERSION = Buffer.from(' HTTP/1.1\r\n');
const CRLF = Buffer.from('\r\n');
const EMPTY_LINE = Buffer.from('\r\n\r\n');
/** The bytes allowed in a key, a query and an idempotency key. Like node:http, they exclude non-ASCII. */
const IN_KEY = allBut('?#');
const IN_QUERY = allBut('#');
const VISIBLE = allBut('');

function allBut(characters: string): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) =>
    byte > SPACE && byte < 0x7f && !characters.includes(String.fromCharCode(byte)) ? 1 : 0,
  );
}

function startAt(starts: readonly Start[], bytes: Buffer, index: number): Start | undefined {
  for (const each of starts) if (matchesAt(bytes, index, each.bytes)) return each;
  return undefined;
}

function matchesAt(bytes: Buffer, index: number, expected: Buffer): boolean {
  if (index + expected.length > bytes.length) return false;
  for (let at = 0; at < expected.length; at += 1) if (bytes[index + at] !== expected[at]) return false;
  return true;
}

/** Returns the index of the first byte at or after `index` that is not in `set`, or the length of `bytes`. */
function endOf(set: Uint8Array, bytes: Buffer, index: number): number {
  let at = index;
  while (at < bytes.length && set[bytes[at]!] === 1) at += 1;
  return at;
}

interface CachedHead {
  /** The head from the end of the path's key on, up to the value of any `Idempotency-Key`, which varies. */
  readonly rest: Buffer;
  /** The head's bytes after the value of `Idempotency-Key`, or undefined if there is no such header. */
  readonly afterIdempotencyKey: Buffer | undefined;
  readonly head: RequestHead;
  readonly fields: Fields;
}

const IDEMPOTENCY_KEY = /(\r\n(?:x-)?idempotency-key:[ \t]*)[\x21-\x7e]{1,255}(?=\r\n)/i;

/** Returns where the body starts, or -1 if the head differs from the cached one after `keyEnd`. */
function endOfHead(
  bytes: Buffer,
  keyEnd: number,
  { rest, afterIdempotencyKey }: Pick<CachedHead, 'rest' | 'afterIdempotencyKey'>,
): number {
  if (!matchesAt(bytes, keyEnd, rest)) return -1;
  const valueStart = keyEnd + rest.length;
  if (afterIdempotencyKey === undefined) return valueStart;
  const valueEnd = endOf(VISIBLE, bytes, valueStart);
  const isKey = valueEnd > valueStart && valueEnd - valueStart <= IDEMPOTENCY_KEY_LENGTH_MAX;
  return isKey && matchesAt(bytes, valueEnd, afterIdempotencyKey)
    ? valueEnd + afterIdempotencyKey.length
    : -1;
}

interface Fields {
  /** The raw header lines, including the final empty line. */
  readonly bytes: Buffer;
  readonly headers: IncomingHttpHeaders;
  readonly bodyBytes: number;
}

const FIELD =
  /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*([\x21-\x7e\x80-\xff](?:[\t\x20-\x7e\x80-\xff]*[\x21-\x7e\x80-\xff])?)?[ \t]*$/;
const LENGTH = /^(?:0|[1-9]\d{0,8})$/;
/** These headers change how a request or the bytes after it are framed, so node:http has to handle them. */
const FRAMING: ReadonlySet<string> = new Set([
  'transfer-encoding',
  'expect',
  'upgrade',
  'proxy-connection',
  'http2-settings',
]);
/** These headers may be repeated, because no data call reads them. */
const REPEATED = /^(?:x-(?!idempotency-key$).*|cookie|via|forwarded)$/;

/** Parses the header lines in `bytes`, which end with the empty line. */
function parseFields(bytes: Buffer, takesBody: boolean): Fields | ForeignReason {
  const headers: Record<string, string> = Object.create(null) as Record<string, string>;
  const text = bytes.toString('latin1', 0, bytes.length - EMPTY_LINE.length);
  const lines = text === '' ? [] : text.split('\r\n');
  if (lines.length >= LIMITS.requestHeadersMax) return 'large-head';
  for (const line of lines) {
    const match = FIELD.exec(line);
    if (match === null) return 'field';
    const name = match[1]!.toLowerCase();
    if (FRAMING.has(name)) return 'field';
    if (name in headers) {
      if (REPEATED.test(name)) continue;
      return 'field';
    }
    // Copy the value, because a V8 substring would keep the whole head's text in memory.
    headers[name] = Buffer.from(match[2] ?? '', 'latin1').toString('latin1');
  }

  const { host, connection = 'keep-alive', 'content-length': length } = headers;
  if (host === undefined || host === '') return 'host';
  if (!/^(?:keep-alive|close)$/i.test(connection)) return 'connection';
  if (takesBody ? length === undefined || !LENGTH.test(length) : length !== undefined && length !== '0') {
    return 'length';
  }
  const bodyBytes = Number(length ?? 0);
  if (bodyBytes > BODY_BYTES_MAX) return 'large-body';
  return { bytes: Buffer.from(bytes), headers, bodyBytes };
}
