import { type ByteRange, copyBytes, textOf } from '../../protocol/operation-codec.ts';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
/** Values over this size are encoded with `JSON.stringify`, which is faster for them than our own scan. */
const SHORT_BYTES_MAX = 512;

export function rangeOf(source: string | Buffer): ByteRange {
  const bytes = typeof source === 'string' ? Buffer.from(source) : source;
  return { bytes, start: 0, end: bytes.length };
}

/**
 * Encodes a value as a JSON string. A short value that needs no escapes is copied without creating a string.
 */
export function jsonOf(value: ByteRange | string): ByteRange {
  if (typeof value === 'string') return rangeOf(JSON.stringify(value));
  const { start, end } = value;
  if (end - start > SHORT_BYTES_MAX || needsEscape(value)) return rangeOf(JSON.stringify(textOf(value)));
  const json = Buffer.allocUnsafe(end - start + 2);
  json[0] = QUOTE;
  copyBytes(value, json, 1);
  json[json.length - 1] = QUOTE;
  return rangeOf(json);
}

/** Returns whether any byte would have to be escaped in a JSON string. */
export function needsEscape({ bytes, start, end }: ByteRange): boolean {
  for (let index = start; index < end; index += 1) {
    const byte = bytes[index]!;
    if (byte < SPACE || byte === QUOTE || byte === BACKSLASH) return true;
  }
  return false;
}
