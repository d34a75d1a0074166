import { LIMITS } from '../../../base/limits.ts';
import { type Bytes, LimitError } from '../resp/reply.ts';
import type { Draft } from '../view/view.ts';

/**
 * A mutable string for commands such as APPEND and SETBIT. The first write copies the value into a buffer,
 * and later writes change the buffer in place.
 */
export class StringDraft implements Draft {
  /**
   * The original string until the first write, and then a buffer whose unused capacity is filled with zeros.
   */
  #content: Bytes | Buffer;
  #length: number;

  constructor(value: Bytes = '') {
    this.#content = value;
    this.#length = value.length;
  }

  get length(): number {
    return this.#length;
  }

  /**
   * Returns the bytes from `start` to `end` (exclusive), clamped to the length. Neither offset may be
   * negative.
   */
  slice(start: number, end: number): Bytes {
    const content = this.#content;
    if (typeof content === 'string') return content.slice(start, end);
    return content.toString('latin1', start, Math.min(end, this.#length));
  }

  /**
   * Writes bytes at an offset, and fills any gap with zeros.
   * @throws ReplyError if the string would be too long.
   */
  write(offset: number, part: Bytes): void {
    const length = Math.max(this.#length, offset + part.length);
    if (length > LIMITS.valueBytesMax) throw new LimitError('ERR string exceeds maximum allowed size');
    this.#bufferFor(length).write(part, offset, 'latin1');
    this.#length = length;
  }

  encode(): Bytes {
    return this.slice(0, this.#length);
  }

  /** A buffer that is too short grows by half, so that many appends take linear time. */
  #bufferFor(length: number): Buffer {
    const content = this.#content;
    if (typeof content !== 'string' && content.length >= length) return content;
    const buffer = Buffer.alloc(typeof content === 'string' ? length : Math.ceil(1.5 * length));
    buffer.write(this.encode(), 'latin1');
    return (this.#content = buffer);
  }
}
