/**
 * Frames requests for data calls among the bytes of a socket:
 *
 *   request = method " " route [ key ] [ "?" query ] " HTTP/1.1" CRLF *field CRLF [ body ]
 *   field   = name ":" *( SP / HTAB ) value *( SP / HTAB ) CRLF
 *   body    = as many bytes as Content-Length says
 *
 * It takes whatever it can frame beyond doubt, exactly as Node's parser would. What could be read in two
 * ways, however harmless, is left to node:http: other line ends, folded lines, lengths that are written
 * strangely or come twice, chunked bodies, upgrades. So no request can be smuggled past either. What a
 * request means is not asked here.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { isShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import { DATA_CALLS } from '../data/data-calls.ts';
import { type DataCall, DataRequest, type Requester } from '../data/data-request.ts';
import { IDEMPOTENCY_KEY_LENGTH_MAX } from './idempotency-key.ts';
import { RequestHead } from './request-head.ts';

/** Why a request is not framed here, or not let in: those who refuse it have their home behind node:http. */
export const FOREIGN_REASONS = [
  'method',
  'target',
  'version',
  'field',
  'host',
  'connection',
  'length',
  /** No access token, or not one for this. */
  'token',
  'large-head',
  'large-body',
] as const;
export type ForeignReason = (typeof FOREIGN_REASONS)[number];

export const HEAD_BYTES_MAX = 8 * KIB;
export const BODY_BYTES_MAX = 1 * MIB;

/**
 * Heads that any connection has brought lately, by their text: a program sends few different ones, though its
 * bodies have many lengths.
 */
export type KnownHeads = Map<string, Remembered>;
const KNOWN_HEADS_MAX = 512;

/** Of one connection: a client sends the same fields with every request, so the last ones are remembered. */
export class RequestReader {
  readonly #headBytesMax: number;
  readonly #requester: Requester;
  /** The present one: there is another when the configuration changes. */
  readonly #guard: () => WriteGuard;
  readonly #known: KnownHeads;
  /** By the beginning of their requests. */
  readonly #remembered: (Remembered | undefined)[] = [];

  constructor(
    headBytesMax: number,
    requester: Requester,
    guard: () => WriteGuard,
    known: KnownHeads = new Map(),
  ) {
    this.#headBytesMax = Math.min(HEAD_BYTES_MAX, headBytesMax);
    this.#requester = requester;
    this.#guard = guard;
    this.#known = known;
  }

  /**
   * @param bytes of the connection; the request begins at `index`. Its body may end beyond them.
   * @returns `partial` where more bytes may make a request of it.
   */
  next(bytes: Buffer, index: number): DataRequest | ForeignReason | 'partial' {
    const start = startAt(bytes, index);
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
    if (remembered.behindName !== undefined) {
      request.idempotencyKey = bytes.toString(
        'latin1',
        keyEnd + remembered.rest.length,
        bodyStart - remembered.behindName.length,
      );
    }
    return request;
  }

  /** What stands between the key and the body. */
  #readRest(
    bytes: Buffer,
    index: number,
    keyEnd: number,
    start: Start,
  ): Remembered | ForeignReason | 'partial' {
    const searchEnd = bytes[keyEnd] === QUESTION_MARK ? endOf(IN_QUERY, bytes, keyEnd) : keyEnd;
    if (searchEnd === bytes.length) return this.#unfinished(bytes, index);
    if (bytes[searchEnd] !== SPACE) return 'target';
    const fieldsStart = searchEnd + VERSION.length;
    if (!standsAt(bytes, searchEnd, VERSION)) {
      return fieldsStart > bytes.length ? this.#unfinished(bytes, index) : 'version';
    }
    // The empty line may be all there is.
    const lastLineEnd = bytes.indexOf(EMPTY_LINE, fieldsStart - CRLF.length);
    if (lastLineEnd === -1) return this.#unfinished(bytes, index);
    const end = lastLineEnd + EMPTY_LINE.length;
    if (end - index > this.#headBytesMax) return 'large-head';
    const text = bytes.toString('latin1', keyEnd, end);
    const named = IDEMPOTENCY_KEY.exec(text);
    const rest = named === null ? text : text.slice(0, named.index + named[1]!.length);
    const behindName = named === null ? undefined : text.slice(named.index + named[0].length);
    const name = `${start.text}\n${rest}\n${behindName ?? ''}`;
    const known = this.#known.get(name);
    if (known !== undefined) return known;

    const before = this.#remembered[start.index]?.fields;
    const fields =
      before !== undefined && standsAt(bytes, fieldsStart, before.bytes)
        ? before
        : parseFields(bytes.subarray(fieldsStart, end), start.takesBody);
    if (typeof fields === 'string') return fields;
    const head = new RequestHead(start.method, start.call, text.slice(0, searchEnd - keyEnd), fields.headers);
    const read = {
      rest: Buffer.from(rest, 'latin1'),
      behindName: behindName === undefined ? undefined : Buffer.from(behindName, 'latin1'),
      head,
      fields,
    };
    if (this.#known.size >= KNOWN_HEADS_MAX) this.#known.clear();
    this.#known.set(name, read);
    return read;
  }

  #refusal(head: RequestHead): ForeignReason | undefined {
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

  /** The end of a head is not there. */
  #unfinished(bytes: Buffer, index: number): ForeignReason | 'partial' {
    if (bytes.length - index > this.#headBytesMax) return 'large-head';
    const beginning = bytes.toString('latin1', index, index + START_LENGTH_MAX);
    if (STARTS.some(({ text }) => beginning.startsWith(text) || text.startsWith(beginning))) return 'partial';
    return STARTS.some(({ method }) => beginning.startsWith(`${method} `)) ? 'target' : 'method';
  }
}

/** How the requests for a call begin. */
interface Start {
  readonly index: number;
  readonly call: DataCall;
  readonly method: string;
  readonly takesKey: boolean;
  readonly takesBody: boolean;
  readonly text: string;
  readonly bytes: Buffer;
}

const STARTS: readonly Start[] = DATA_CALLS.flatMap((call) =>
  call.methods
    .flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : [method]))
    .map((method) => ({ call, method })),
).map(({ call, method }, index) => {
  const text = `${method} ${call.route}`;
  return {
    index,
    call,
    method,
    takesKey: call.route.endsWith('/'),
    takesBody: call.bodies !== 'none',
    text,
    bytes: Buffer.from(text),
  };
});
const START_LENGTH_MAX = Math.max(...STARTS.map(({ text }) => text.length));

const SPACE = 0x20;
const QUESTION_MARK = 0x3f;
const VERSION = Buffer.from(' HTTP/1.1\r\n');
const CRLF = Buffer.from('\r\n');
const EMPTY_LINE = Buffer.from('\r\n\r\n');
/** By byte, whether it may be there. What is not ASCII has to be escaped: node:http says so. */
const IN_KEY = allBut('?#');
const IN_QUERY = allBut('#');
const VISIBLE = allBut('');

function allBut(characters: string): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) =>
    byte > SPACE && byte < 0x7f && !characters.includes(String.fromCharCode(byte)) ? 1 : 0,
  );
}

function startAt(bytes: Buffer, index: number): Start | undefined {
  for (const each of STARTS) if (standsAt(bytes, index, each.bytes)) return each;
  return undefined;
}

function standsAt(bytes: Buffer, index: number, expected: Buffer): boolean {
  if (index + expected.length > bytes.length) return false;
  for (let at = 0; at < expected.length; at += 1) if (bytes[index + at] !== expected[at]) return false;
  return true;
}

/** @returns the first index from `index` on whose byte is not in `set`, or their end. */
function endOf(set: Uint8Array, bytes: Buffer, index: number): number {
  let at = index;
  while (at < bytes.length && set[bytes[at]!] === 1) at += 1;
  return at;
}

interface Remembered {
  /**
   * From the end of the key to the beginning of the body, or to the value of `Idempotency-Key`: that is
   * another one in each request.
   */
  readonly rest: Buffer;
  /** From the end of that value on. */
  readonly behindName: Buffer | undefined;
  readonly head: RequestHead;
  readonly fields: Fields;
}

const IDEMPOTENCY_KEY = /(\r\nidempotency-key:[ \t]*)[\x21-\x7e]{1,255}(?=\r\n)/i;

/** @returns where the body begins; -1 where the head is another one. */
function endOfHead(
  bytes: Buffer,
  keyEnd: number,
  { rest, behindName }: Pick<Remembered, 'rest' | 'behindName'>,
): number {
  if (!standsAt(bytes, keyEnd, rest)) return -1;
  const valueStart = keyEnd + rest.length;
  if (behindName === undefined) return valueStart;
  const valueEnd = endOf(VISIBLE, bytes, valueStart);
  const isKey = valueEnd > valueStart && valueEnd - valueStart <= IDEMPOTENCY_KEY_LENGTH_MAX;
  return isKey && standsAt(bytes, valueEnd, behindName) ? valueEnd + behindName.length : -1;
}

interface Fields {
  /** All lines and the empty one. */
  readonly bytes: Buffer;
  readonly headers: IncomingHttpHeaders;
  readonly bodyBytes: number;
}

const FIELD =
  /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*([\x21-\x7e\x80-\xff](?:[\t\x20-\x7e\x80-\xff]*[\x21-\x7e\x80-\xff])?)?[ \t]*$/;
const LENGTH = /^(?:0|[1-9]\d{0,8})$/;
/** Fields that change how a request or what follows it is read. */
const FRAMING: ReadonlySet<string> = new Set([
  'transfer-encoding',
  'expect',
  'upgrade',
  'proxy-connection',
  'http2-settings',
]);
/** Fields that may come several times, and mean nothing here. */
const REPEATED = /^(?:x-.*|cookie|via|forwarded)$/;

/** @param bytes the lines of the fields and the empty one */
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
    // A string of its own: a part of another one keeps all of that.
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
