import { type ByteRange, copyBytes } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';

const ZERO = 0x30;
const DOT = 0x2e;
const DASH = 0x2d;

/**
 * Writes text and numbers into a buffer, without creating strings. V8 caches the strings that it makes from
 * numbers, so each write's new LSN would fill that cache with garbage.
 */
export class ByteWriter implements ByteRange {
  readonly bytes: Buffer;
  readonly start = 0;
  end = 0;

  /** @param bytes must be large enough for everything that will be added. */
  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  add(source: Buffer): void {
    this.bytes.set(source, this.end);
    this.end += source.length;
  }

  addRange(range: ByteRange): void {
    copyBytes(range, this.bytes, this.end);
    this.end += range.end - range.start;
  }

  /** Appends a short ASCII string, character by character. */
  addAscii(text: string): void {
    const { bytes, end } = this;
    for (let index = 0; index < text.length; index += 1) bytes[end + index] = text.charCodeAt(index);
    this.end = end + text.length;
  }

  /** Appends a position in the same format as `formatPosition`. */
  addPosition({ epochNumber, epochTag, lsn }: Position): void {
    this.addDecimal(epochNumber);
    this.bytes[this.end++] = DOT;
    this.addAscii(epochTag);
    this.bytes[this.end++] = DASH;
    this.addDecimal(lsn);
  }

  addDecimal(value: number): void {
    // The loop below uses fast 32-bit arithmetic, so convert larger numbers through a string.
    if (value >= 2 ** 31) return this.addAscii(String(value));
    const { bytes, end: start } = this;
    let end = start + 1;
    for (let bound = 10; bound <= value; bound *= 10) end += 1;
    for (let at = end - 1, rest = value | 0; at >= start; at -= 1, rest = (rest / 10) | 0) {
      bytes[at] = ZERO + (rest % 10);
    }
    this.end = end;
  }
}
