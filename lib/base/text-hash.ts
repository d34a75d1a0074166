import { crc32 } from 'node:zlib';

/**
 * Texts of up to this many characters are hashed in a JavaScript loop. Longer texts use the native CRC-32,
 * which is faster for them.
 */
const SHORT_LENGTH_MAX = 64;
/** UTF-8 text of more bytes than this always has more than `SHORT_LENGTH_MAX` characters. */
export const SHORT_TEXT_BYTES_MAX = 3 * SHORT_LENGTH_MAX;
const MULTIPLIER = 0x9e3779b1;

/**
 * Mixes a text into the hash `seed`, and returns the new hash. Similar texts give similar hashes, so pass the
 * final hash to `scatter`, which spreads them apart. This function must never change, because nodes of
 * different releases compare table digests that are computed with it.
 * @param text a text longer than `SHORT_LENGTH_MAX` may be passed as UTF-8 bytes, with the same result.
 */
export function mixText(seed: number, text: string | Uint8Array): number {
  if (typeof text !== 'string' || text.length > SHORT_LENGTH_MAX) return mixNumber(seed, crc32(text));
  let hash = seed;
  for (let index = 0; index < text.length; index += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(index), MULTIPLIER);
  }
  return hash;
}

export function mixNumber(seed: number, value: number): number {
  return Math.imul(seed ^ value, MULTIPLIER);
}

export function scatter(hash: number): number {
  let scattered = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
  scattered = Math.imul(scattered ^ (scattered >>> 13), 0xc2b2ae35);
  return (scattered ^ (scattered >>> 16)) >>> 0;
}
