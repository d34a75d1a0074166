import { crc32 } from 'node:zlib';

/**
 * The longest text, in characters, that is hashed in a JavaScript loop. Beyond this length, the native CRC-32
 * is faster.
 */
const SHORT_LENGTH_MAX = 64;
/**
 * The most UTF-8 bytes that a text of `SHORT_LENGTH_MAX` characters can have. A character here is a UTF-16
 * code unit, which takes at most three bytes in UTF-8.
 */
export const SHORT_TEXT_BYTES_MAX = 3 * SHORT_LENGTH_MAX;
const MULTIPLIER = 0x9e3779b1;

/**
 * Mixes a text into the hash `seed`, and returns the new hash. Similar texts give similar hashes, so pass the
 * final hash to `scatter` if it must be evenly distributed.
 *
 * The results must never change, because nodes of different releases compare table checksums built from them.
 * @param text A text longer than `SHORT_LENGTH_MAX` characters may be passed as UTF-8 bytes. Any other text
 * must be a string. Bytes that are not UTF-8 may have any length.
 */
export function mixText(seed: number, text: string | Uint8Array): number {
  if (typeof text !== 'string' || text.length > SHORT_LENGTH_MAX) return mixNumber(seed, crc32(text));
  let hash = seed;
  for (let index = 0; index < text.length; index += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(index), MULTIPLIER);
  }
  return hash;
}

/**
 * Gives the result of `mixText` for a short ASCII text in `bytes[start, end)`, without making a string.
 * @returns undefined for any other text.
 */
export function mixShortAscii(
  seed: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number | undefined {
  if (end - start > SHORT_LENGTH_MAX) return undefined;
  let hash = seed;
  let allBits = 0;
  for (let at = start; at < end; at += 1) {
    allBits |= bytes[at]!;
    hash = Math.imul(hash ^ bytes[at]!, MULTIPLIER);
  }
  return allBits < 0x80 ? hash : undefined;
}

export function mixNumber(seed: number, value: number): number {
  return Math.imul(seed ^ value, MULTIPLIER);
}

export function scatter(hash: number): number {
  let scattered = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
  scattered = Math.imul(scattered ^ (scattered >>> 13), 0xc2b2ae35);
  return (scattered ^ (scattered >>> 16)) >>> 0;
}
