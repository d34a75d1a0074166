import { crc32 } from 'node:zlib';

/**
 * Texts of up to this many characters are hashed in a JavaScript loop. Longer texts use the native CRC-32,
 * which is faster for them.
 */
const SHORT_LENGTH_MAX = 64;
/**
 * A text with more UTF-8 bytes than this is sure to be longer than `SHORT_LENGTH_MAX`. UTF-8 needs at most
 * three bytes for each unit of a string's `length`.
 */
export const SHORT_TEXT_BYTES_MAX = 3 * SHORT_LENGTH_MAX;
const MULTIPLIER = 0x9e3779b1;

/**
 * Mixes a text into the hash `seed`, and returns the new hash. Similar texts give similar hashes. To spread
 * them apart, pass the final hash to `scatter`.
 *
 * This function must never change. Table digests are computed with it, and must match between releases.
 * @param text A string. If it is longer than `SHORT_LENGTH_MAX`, its UTF-8 bytes may be passed instead.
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
