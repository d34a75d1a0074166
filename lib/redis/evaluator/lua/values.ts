/** Converts between replies and the values that pass into and out of Lua. */
import type { ReplyValue } from 'lua-redis-wasm';
import { assert } from '../../../base/errors.ts';
import type { Bytes, Reply, RespVersion } from '../resp/reply.ts';
import { formatDouble } from '../resp/format-double.ts';

type Header =
  | readonly [kind: 'null']
  | readonly [kind: 'error' | 'status' | 'double' | 'bigNumber', text: Bytes]
  | readonly [kind: 'verbatim', text: Bytes, format: Bytes]
  | readonly [kind: 'array' | 'set' | 'map', length: number];

/** @param version the RESP version that the script chose with `redis.setresp`. */
export function toLua(reply: Reply, version: RespVersion): ReplyValue {
  const convert = (item: Reply): ReplyValue => toLua(item, version);
  if (typeof reply === 'string') return bufferOf(reply);
  if (typeof reply !== 'object' || reply === null) return reply;
  if (Array.isArray(reply)) return reply.map(convert);
  if ('error' in reply) return { err: bufferOf(reply.error) };
  if ('status' in reply) return { ok: bufferOf(reply.status) };
  if ('isNullArray' in reply) return null;
  assert(
    !('encoded' in reply || 'verbatim' in reply || 'bigNumber' in reply),
    'only a client gets such a reply',
  );
  if ('double' in reply) return version === 3 ? reply : bufferOf(formatDouble(reply.double));
  if ('set' in reply) return version === 3 ? { set: reply.set.map(convert) } : reply.set.map(convert);
  if ('pairs' in reply) return convert(version === 3 ? reply.pairs : reply.pairs.flat());
  if ('keyed' in reply) return convert(version === 3 ? { map: reply.keyed } : reply.keyed);
  if (version === 2) return reply.map.flat().map(convert);
  return { map: reply.map.map(([key, item]) => [convert(key), convert(item)]) };
}

/**
 * Parses a script's result from the flat list that run-script.lua returns. As in RESP, an array, set or map
 * is a header followed by its items.
 */
export function fromLua(list: Iterator<ReplyValue, undefined>): Reply {
  const { value } = list.next();
  if (Buffer.isBuffer(value)) return bytesOf(value);
  if (!Array.isArray(value)) return value as number | bigint | boolean | null;
  const [kind, content, format] = value.map((part) =>
    Buffer.isBuffer(part) ? bytesOf(part) : part,
  ) as unknown as Header;
  switch (kind) {
    case 'null':
      return null;
    case 'error':
      return { error: beforeNul(content).replace(/[\r\n]+$/, '') };
    case 'status':
      return { status: beforeNul(content) };
    case 'double':
      return { double: parseDouble(content) };
    case 'bigNumber':
      return { bigNumber: content };
    case 'verbatim':
      return { verbatim: content, format: beforeNul(format).padEnd(3).slice(0, 3) };
    case 'array':
      return Array.from({ length: content }, () => fromLua(list));
    case 'set':
      return { set: Array.from({ length: content }, () => fromLua(list)) };
    case 'map':
      return { map: Array.from({ length: content }, () => [fromLua(list), fromLua(list)] as const) };
  }
}

/** Reads a number that Lua has printed with `%.17g`. */
export function parseDouble(text: string): number {
  return Number(text.replace('inf', 'Infinity'));
}

/** Cuts the text at its first NUL byte, as a C string function would. */
export function beforeNul(text: Bytes): Bytes {
  return text.split('\0', 1)[0]!;
}

export function bytesOf(buffer: Buffer): Bytes {
  return buffer.toString('latin1');
}

export function bufferOf(bytes: Bytes): Buffer {
  return Buffer.from(bytes, 'latin1');
}
