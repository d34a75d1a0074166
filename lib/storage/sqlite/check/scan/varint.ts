/** Reads SQLite's variable-length integers, if they are in their shortest form and below 2^49. */
import { ensure } from './unexpected-content.ts';

const BYTES_MAX = 7;

export function varintAt(bytes: Buffer, start: number): number {
  let byte = bytes[start]!;
  if (byte < 0x80) return byte;
  ensure(byte > 0x80);
  const next = bytes[start + 1]!;
  if (next < 0x80) return ((byte & 0x7f) << 7) | next;
  let value = 0;
  for (let at = start + 1; byte >= 0x80; at += 1) {
    ensure(at < start + BYTES_MAX && at < bytes.length);
    value = (value + (byte & 0x7f)) * 0x80;
    byte = bytes[at]!;
  }
  return value + byte;
}

export function sizeOfVarint(value: number): number {
  if (value < 0x4000) return value < 0x80 ? 1 : 2;
  let size = 3;
  for (let limit = 0x20_0000; value >= limit; limit *= 0x80) size += 1;
  return size;
}
