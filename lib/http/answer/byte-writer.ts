import { type ByteRange, copyBytes } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';

const ZERO = 0x30;
const DOT = 0x2e;
const DASH = 0x2d;

/**
 * Puts answers together without making strings: V8 keeps the text of each number for a while, and LSNs are
 * all different.
 */
export class ByteWriter implements ByteRange {
  readonly bytes: Buffer;
  readonly start = 0;
  end = 0;

  /** @param bytes have room for all that will be added. */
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

  /** For a few characters. */
  addAscii(text: string): void {
    const { bytes, end } = this;
    for (let index = 0; index < text.length; index += 1) bytes[end + index] = text.charCodeAt(index);
    this.end = end + text.length;
  }

  /** As `formatPosition`. */
  addPosition({ epochNumber, epochTag, lsn }: Position): void {
    this.addDecimal(epochNumber);
    this.bytes[this.end++] = DOT;
    this.addAscii(epochTag);
    this.bytes[this.end++] = DASH;
    this.addDecimal(lsn);
  }

  addDecimal(value: number): void {
    // Arithmetic on 32 bits takes a fraction of the time.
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
