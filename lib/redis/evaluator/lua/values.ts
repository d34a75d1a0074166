/** Parses the values that Lua code passes to JavaScript. */
import type { Bytes, Reply } from '../resp/reply.ts';
import type { LuaValue } from './abi.ts';

type Header =
  | readonly [kind: 'null']
  | readonly [kind: 'error' | 'status' | 'double' | 'bigNumber', text: Bytes]
  | readonly [kind: 'verbatim', text: Bytes, format: Bytes]
  | readonly [kind: 'array' | 'set' | 'map', length: number];

/**
 * Parses a script's result from the flat list that run-script.lua returns. As in RESP, an array, set or map
 * is a header followed by its items.
 */
export function fromLua(list: Iterator<LuaValue, undefined>): Reply {
  const { value } = list.next();
  if (!Array.isArray(value)) return value as Reply;
  const [kind, content, format] = value as unknown as Header;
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
