import { createHash, hash } from 'node:crypto';
import { KIB } from '../../base/limits.ts';
import { CHARACTER_BYTES_MAX } from '../../base/utf8.ts';
import { type ByteRange, copyBytes, writeText } from '../../protocol/operation-codec.ts';

/** A part of the input of a hash. A string is hashed as UTF-8. */
export type HashedPart = string | ByteRange;

/** Small inputs are joined in this buffer, because one call of `hash` is faster than `createHash`. */
const JOINED = Buffer.allocUnsafeSlow(16 * KIB);

/** Returns the SHA-256 of all parts, joined in their order, as hex digits. */
export function sha256Of(parts: readonly HashedPart[]): string {
  let length = 0;
  for (const part of parts) {
    const bytesMax = typeof part === 'string' ? CHARACTER_BYTES_MAX * part.length : part.end - part.start;
    if (length + bytesMax > JOINED.length) return sha256OfLarge(parts);
    if (typeof part === 'string') {
      length += writeText(part, JOINED, length);
    } else {
      copyBytes(part, JOINED, length);
      length += bytesMax;
    }
  }
  return hash('sha256', JOINED.subarray(0, length));
}

function sha256OfLarge(parts: readonly HashedPart[]): string {
  const running = createHash('sha256');
  for (const part of parts) {
    running.update(typeof part === 'string' ? part : part.bytes.subarray(part.start, part.end));
  }
  return running.digest('hex');
}
