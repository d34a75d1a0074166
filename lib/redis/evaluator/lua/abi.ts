/**
 * Encodes and decodes the values of lua-redis-wasm's binary interface. The library's own codec allocates
 * several buffers for each value, which takes longer than most commands. Numbers are little-endian.
 *
 *   words   count (4 bytes), and for each word: length (4), bytes
 *   value   tag (1), size (4), and then `size` bytes, items or pairs
 */
import { assert } from '../../../base/errors.ts';
import { formatDouble } from '../resp/format-double.ts';
import type { Bytes, Reply, RespVersion } from '../resp/reply.ts';

/** What run-script.lua returns. Anything else, such as an uncaught error, is decoded as `error`. */
export type LuaValue = Bytes | number | bigint | boolean | null | LuaValue[] | { readonly error: Bytes };

const TAGS = {
  null: 0,
  integer: 1,
  bulk: 2,
  array: 3,
  status: 4,
  error: 5,
  boolean: 7,
  double: 8,
  map: 9,
  set: 10,
};
const COUNT_BYTES = 4;
const NUMBER = Buffer.alloc(8);

export function encodeWords(words: readonly Bytes[]): Bytes {
  return encodeCount(words.length) + words.map((word) => encodeCount(word.length) + word).join('');
}

/** Copies each word by itself, because a cached slice would keep the whole command in memory. */
export function decodeWords(memory: Buffer, address: number): Bytes[] {
  const words: Bytes[] = [];
  for (let end = address + COUNT_BYTES, count = memory.readUInt32LE(address); words.length < count;) {
    const start = end + COUNT_BYTES;
    end = start + memory.readUInt32LE(end);
    words.push(memory.toString('latin1', start, end));
  }
  return words;
}

/** @param version the RESP version that the script chose with `redis.setresp`. */
export function encodeValue(reply: Reply, version: RespVersion): Bytes {
  if (typeof reply === 'string') return tagged(TAGS.bulk, reply);
  if (typeof reply === 'number' || typeof reply === 'bigint') {
    NUMBER.writeBigInt64LE(BigInt(reply));
    return tagged(TAGS.integer, NUMBER.toString('latin1'));
  }
  assert(typeof reply === 'object', 'no command returns a boolean');
  if (reply === null || 'isNullArray' in reply) return tagged(TAGS.null, '');
  const encodeAll = (items: readonly Reply[]): Bytes =>
    items.map((item) => encodeValue(item, version)).join('');
  if (Array.isArray(reply)) return tagged(TAGS.array, encodeAll(reply), reply.length);
  if ('error' in reply) return tagged(TAGS.error, reply.error);
  if ('status' in reply) return tagged(TAGS.status, reply.status);
  assert(
    !('encoded' in reply || 'verbatim' in reply || 'bigNumber' in reply),
    'only a client gets such a reply',
  );
  if ('double' in reply) {
    if (version === 2) return tagged(TAGS.bulk, formatDouble(reply.double));
    NUMBER.writeDoubleLE(reply.double);
    return tagged(TAGS.double, NUMBER.toString('latin1'));
  }
  if ('set' in reply) {
    return tagged(version === 3 ? TAGS.set : TAGS.array, encodeAll(reply.set), reply.set.length);
  }
  if ('pairs' in reply) return encodeValue(version === 3 ? reply.pairs : { map: reply.pairs }, version);
  if ('keyed' in reply) return encodeValue(version === 3 ? { map: reply.keyed } : reply.keyed, version);
  const pairs = reply.map.map(encodeAll).join('');
  return version === 3
    ? tagged(TAGS.map, pairs, reply.map.length)
    : tagged(TAGS.array, pairs, 2 * reply.map.length);
}

export function decodeValue(memory: Buffer, address: number): LuaValue {
  let end = address;
  const next = (): LuaValue => {
    const tag = memory[end];
    const size = memory.readUInt32LE(end + 1);
    const start = end + 1 + COUNT_BYTES;
    end = tag === TAGS.array ? start : start + size;
    if (tag === TAGS.array) return Array.from({ length: size }, next);
    if (tag === TAGS.bulk) return memory.toString('latin1', start, end);
    if (tag === TAGS.null) return null;
    if (tag === TAGS.boolean) return memory[start] !== 0;
    if (tag !== TAGS.integer) return { error: memory.toString('latin1', start, end) };
    const integer = memory.readBigInt64LE(start);
    return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
  };
  return next();
}

function tagged(tag: number, content: Bytes, size = content.length): Bytes {
  return String.fromCharCode(tag) + encodeCount(size) + content;
}

function encodeCount(count: number): Bytes {
  return String.fromCharCode(count & 0xff, (count >> 8) & 0xff, (count >> 16) & 0xff, count >>> 24);
}
