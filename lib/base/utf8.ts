import { isUtf8 } from 'node:buffer';

/** One UTF-16 code unit takes at most this many bytes in UTF-8. */
export const CHARACTER_BYTES_MAX = 3;

/** Up to this length, a JavaScript loop recognizes ASCII faster than a native call does. */
const SHORT_BYTES_MAX = 64;

/** Returns whether the bytes from `start` up to `end` are UTF-8. */
export function isText(bytes: Buffer, start: number, end: number): boolean {
  if (end - start <= SHORT_BYTES_MAX) {
    let index = start;
    while (index < end && bytes[index]! < 0x80) index += 1;
    if (index === end) return true;
  }
  return isUtf8(bytes.subarray(start, end));
}
