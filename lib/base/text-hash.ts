import { crc32 } from 'node:zlib';

/** Above it, calling into the runtime costs less than going character by character. */
const SHORT_LENGTH_MAX = 64;
/** UTF-8 of more bytes always has more than `SHORT_LENGTH_MAX` characters. */
export const SHORT_TEXT_BYTES_MAX = 3 * SHORT_LENGTH_MAX;
const MULTIPLIER = 0x9e3779b1;

/**
 * Neighbours have neighbouring numbers: `scatter` comes last. The digests of all nodes are made of it, so it
 * stays as it is.
 * @param text a long one may come as UTF-8, which gives the same number.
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
