/** The replies of Redis' protocol, as plain data that can pass between threads, and their encoding. */
import { formatDouble } from './format-double.ts';

/**
 * Binary data, as a string with one character per byte (latin1). Such strings are cheap to compare and
 * concatenate.
 */
export type Bytes = string;

export type Reply =
  | Bytes
  | number
  | bigint
  | boolean
  | null
  | Reply[]
  | { readonly status: Bytes }
  | { readonly error: Bytes }
  | { readonly double: number }
  | { readonly bigNumber: Bytes }
  /** A verbatim string with a three-letter format in RESP3, and a bulk string in RESP2. */
  | { readonly verbatim: Bytes; readonly format: Bytes }
  | { readonly map: readonly (readonly [Reply, Reply])[] }
  | { readonly set: Reply[] }
  /** An array of two-element arrays in RESP3, and one flat array in RESP2. */
  | { readonly pairs: [Reply, Reply][] }
  /** A map in RESP3, and an array of two-element arrays in RESP2. */
  | { readonly keyed: [Reply, Reply][] }
  | { readonly isNullArray: true }
  /** A reply that is already encoded in the client's RESP version, for example by a worker thread. */
  | { readonly encoded: Bytes };

export type RespVersion = 2 | 3;

/** A long array is encoded in slices, because a string per item would take several times the memory. */
const SLICE_ITEMS = 1_000;

export const OK: Reply = { status: 'OK' };

/** Ends a command with an error reply. The message begins with a code, such as `ERR`. */
export class ReplyError extends Error {}

/** The error for a command that exceeds one of Shiplog's own limits, which Redis does not have. */
export class LimitError extends ReplyError {}

export function plainText(text: Bytes): Reply {
  return { verbatim: text, format: 'txt' };
}

export function bytesOfText(text: string): Bytes {
  return Buffer.from(text).toString('latin1');
}

export function isErrorReply(reply: Reply): reply is { readonly error: Bytes } {
  return typeof reply === 'object' && reply !== null && 'error' in reply;
}

/** Returns true for a null or a null array, also if it is already encoded. */
export function isNil(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null) return reply === null;
  return 'isNullArray' in reply || ('encoded' in reply && /^(_|[$*]-1)\r/.test(reply.encoded));
}

/**
 * Extracts the strings and doubles of a reply as a flat list of strings. The reply may already be encoded.
 */
export function stringsOf(reply: Reply): Bytes[] {
  const encoded = encodeReply(reply, 2);
  const strings: Bytes[] = [];
  for (let start = 0; start < encoded.length;) {
    const kind = encoded[start];
    const lineEnd = encoded.indexOf('\r\n', start);
    const line = encoded.slice(start + 1, lineEnd);
    start = lineEnd + 2;
    if (kind === ',') strings.push(line);
    if (kind !== '$') continue;
    strings.push(encoded.slice(start, start + Number(line)));
    start += Number(line) + 2;
  }
  return strings;
}

/** Estimates the size of a reply in bytes. */
export function sizeOfReply(reply: Reply): number {
  if (typeof reply === 'string') return reply.length;
  if (typeof reply !== 'object' || reply === null) return 1;
  if (Array.isArray(reply)) return reply.reduce<number>((bytes, item) => bytes + sizeOfReply(item), 0);
  if ('map' in reply) return sizeOfReply(flatten(reply.map));
  if ('pairs' in reply) return sizeOfReply(reply.pairs);
  if ('keyed' in reply) return sizeOfReply(reply.keyed);
  if ('verbatim' in reply) return reply.verbatim.length;
  if ('bigNumber' in reply) return reply.bigNumber.length;
  return 'set' in reply ? sizeOfReply(reply.set) : 1;
}

export function encodeReply(reply: Reply, version: RespVersion): Bytes {
  const isResp3 = version === 3;
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`;
  if (typeof reply === 'boolean') return isResp3 ? `#${reply ? 't' : 'f'}\r\n` : `:${Number(reply)}\r\n`;
  if (typeof reply !== 'object') return `:${reply}\r\n`;
  if (reply === null) return isResp3 ? '_\r\n' : '$-1\r\n';
  if (Array.isArray(reply)) return `*${reply.length}\r\n${encodeAll(reply, version)}`;
  if ('encoded' in reply) return reply.encoded;
  if ('status' in reply) return `+${oneLine(reply.status)}\r\n`;
  if ('error' in reply) return `-${oneLine(reply.error)}\r\n`;
  if ('isNullArray' in reply) return isResp3 ? '_\r\n' : '*-1\r\n';
  if ('double' in reply) {
    const text = formatDouble(reply.double);
    return isResp3 ? `,${text}\r\n` : encodeReply(text, version);
  }
  if ('bigNumber' in reply) {
    const text = oneLine(reply.bigNumber);
    return isResp3 ? `(${text}\r\n` : encodeReply(text, version);
  }
  if ('verbatim' in reply) {
    const text = `${reply.format}:${reply.verbatim}`;
    return isResp3 ? `=${text.length}\r\n${text}\r\n` : encodeReply(reply.verbatim, version);
  }
  if ('set' in reply) return `${isResp3 ? '~' : '*'}${reply.set.length}\r\n${encodeAll(reply.set, version)}`;
  if ('pairs' in reply) return encodeReply(isResp3 ? reply.pairs : flatten(reply.pairs), version);
  if ('keyed' in reply) return encodeReply(isResp3 ? { map: reply.keyed } : reply.keyed, version);
  const items = flatten(reply.map);
  return isResp3 ? `%${reply.map.length}\r\n${encodeAll(items, version)}` : encodeReply(items, version);
}

/** Much faster than `Array.flat`, and it runs for every HGETALL. */
function flatten(pairs: readonly (readonly [Reply, Reply])[]): Reply[] {
  const items: Reply[] = [];
  for (const [first, second] of pairs) items.push(first, second);
  return items;
}

function encodeAll(replies: readonly Reply[], version: RespVersion): Bytes {
  if (replies.length <= SLICE_ITEMS) return replies.map((reply) => encodeReply(reply, version)).join('');
  let encoded = '';
  for (let start = 0; start < replies.length; start += SLICE_ITEMS) {
    encoded += encodeAll(replies.slice(start, start + SLICE_ITEMS), version);
  }
  return encoded;
}

function oneLine(text: Bytes): Bytes {
  return text.replaceAll(/[\r\n]/g, ' ');
}
