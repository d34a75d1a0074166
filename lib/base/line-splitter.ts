/**
 * Splits a stream of bytes into lines. The stream arrives in chunks. If a chunk ends in the middle of a line,
 * the splitter copies the unfinished line. So the caller may reuse a chunk's memory after reading its lines.
 */
import { ShiplogError } from './errors.ts';
import { KIB } from './limits.ts';

const NEWLINE = 0x0a;
const CAPACITY_MIN = 4 * KIB;

export interface LineSplitterOptions {
  /** The size limit of a line, not counting its newline. */
  readonly lineBytesMax: number;
  /** Creates the error for a line above the limit. The default is a ShiplogError `value-too-large`. */
  readonly tooLong?: () => Error;
  /**
   * Lets the caller track and limit the memory of the splitter's buffer. It is called with the new size
   * before the buffer grows, and may throw to prevent that. It is called with 0 when the buffer is freed.
   */
  readonly reserve?: (bytes: number) => void;
}

export class LineSplitter {
  readonly #options: LineSplitterOptions;
  #rest: Buffer = EMPTY;
  #restBytes = 0;

  constructor(options: LineSplitterOptions) {
    this.#options = options;
  }

  /**
   * Takes the next chunk of the stream, and yields each line that is now complete, without its newline. A
   * yielded buffer is valid only until the caller asks for the next line.
   * @throws the `tooLong` error as soon as a line exceeds `lineBytesMax`, even if the line is incomplete.
   */
  *lines(bytes: Uint8Array): Generator<Buffer, void> {
    const chunk = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    let from = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, from)) {
      const piece = chunk.subarray(from, end);
      from = end + 1;
      if (this.#restBytes === 0) {
        this.#check(piece.length);
        yield piece;
      } else {
        this.#keep(piece);
        yield this.#rest.subarray(0, this.#restBytes);
        this.#forget();
      }
    }
    if (from < chunk.length) this.#keep(chunk.subarray(from));
  }

  /** Returns the bytes after the last newline, or undefined if there are none. */
  end(): Buffer | undefined {
    return this.#restBytes === 0 ? undefined : this.#rest.subarray(0, this.#restBytes);
  }

  #keep(piece: Buffer): void {
    const size = this.#restBytes + piece.length;
    this.#check(size);
    if (size > this.#rest.length) {
      const capacity = Math.min(
        this.#options.lineBytesMax,
        Math.max(CAPACITY_MIN, size, 2 * this.#rest.length),
      );
      this.#options.reserve?.(capacity);
      const grown = Buffer.allocUnsafeSlow(capacity);
      this.#rest.copy(grown, 0, 0, this.#restBytes);
      this.#rest = grown;
    }
    piece.copy(this.#rest, this.#restBytes);
    this.#restBytes = size;
  }

  #forget(): void {
    this.#restBytes = 0;
    // Free a large buffer, so that one long line does not hold memory for the rest of the stream.
    if (this.#rest.length <= CAPACITY_MIN) return;
    this.#rest = EMPTY;
    this.#options.reserve?.(0);
  }

  #check(size: number): void {
    const { lineBytesMax, tooLong } = this.#options;
    if (size <= lineBytesMax) return;
    throw (
      tooLong?.() ??
      new ShiplogError(
        'value-too-large',
        `the line has more than ${lineBytesMax} bytes, more than any key and value take`,
      )
    );
  }
}

const EMPTY = Buffer.alloc(0);
