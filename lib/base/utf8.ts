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

export type Utf8Decoded =
  | { readonly ok: true; readonly text: string }
  | { readonly ok: false; readonly index: number };

/**
 * Decodes UTF-8 strictly: for invalid input, it returns the index of the first invalid byte instead of a
 * text. A byte order mark stays in the text.
 */
export function decodeUtf8(bytes: Buffer): Utf8Decoded {
  return isUtf8(bytes)
    ? { ok: true, text: bytes.toString('utf8') }
    : { ok: false, index: firstInvalidIndex(bytes) };
}

/** Returns the index of the first byte that is not valid UTF-8, or undefined if all are valid. */
export function indexOfInvalidUtf8(bytes: Buffer): number | undefined {
  return isUtf8(bytes) ? undefined : firstInvalidIndex(bytes);
}

/** Returns the index of the first invalid byte. The rules are those of Table 3-7 in the Unicode standard. */
function firstInvalidIndex(bytes: Buffer): number {
  let index = 0;
  while (index < bytes.length) {
    const lead = bytes[index]!;
    const length = sequenceLength(lead);
    if (length === 0) return index;
    for (let offset = 1; offset < length; offset += 1) {
      const byte = bytes[index + offset];
      const [low, high] = offset === 1 ? secondByteRange(lead) : [0x80, 0xbf];
      if (byte === undefined || byte < low || byte > high) return index;
    }
    index += length;
  }
  return index;
}

/**
 * Returns the length of a UTF-8 sequence whose first byte is `lead`, or 0 if `lead` can't be a first byte.
 */
function sequenceLength(lead: number): number {
  if (lead < 0x80) return 1;
  if (lead < 0xc2) return 0;
  if (lead < 0xe0) return 2;
  if (lead < 0xf0) return 3;
  return lead < 0xf5 ? 4 : 0;
}

/**
 * Returns the lowest and highest byte that may follow `lead`, the first byte of a UTF-8 sequence. The special
 * cases rule out overlong encodings, surrogates and code points above U+10FFFF.
 */
function secondByteRange(lead: number): readonly [number, number] {
  if (lead === 0xe0) return [0xa0, 0xbf];
  if (lead === 0xed) return [0x80, 0x9f];
  if (lead === 0xf0) return [0x90, 0xbf];
  if (lead === 0xf4) return [0x80, 0x8f];
  return [0x80, 0xbf];
}
