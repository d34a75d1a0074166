import { KIB } from '../../base/limits.ts';
import { http } from '../../env/network/node-http.ts';

/** Larger pieces are kept as they came: of them, the object around each is the smaller part. */
const SMALL_BYTES = 1 * KIB;
const CAPACITY_MIN = 256;
/** What a piece counts for when more is read, however small it is: each takes its time. */
const PIECE_BYTES = 256;

/**
 * A request whose body takes about as much memory as it has bytes while nobody reads it. Node keeps the
 * pieces in which it came, and counts their bytes alone: of a body in chunks of one byte, 64 KiB would be 20
 * MB. So behind the first piece that waits, small ones are put together.
 */
export class CompactRequest extends http.IncomingMessage {
  #gathered: Buffer = EMPTY;
  #gatheredBytes = 0;
  #gatheredPieces = 0;

  /**
   * Called by Node's parser.
   * @returns false to have no more for now.
   */
  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    // Whoever waits for a body is told of its first piece, and then reads.
    if (chunk !== null && chunk.length < SMALL_BYTES && this.readableLength > 0) {
      this.#gather(chunk);
      return (
        this.readableLength + Math.max(this.#gatheredBytes, PIECE_BYTES * this.#gatheredPieces) <
        this.readableHighWaterMark
      );
    }
    this.#passOn();
    return super.push(chunk, encoding);
  }

  override read(size?: number): unknown {
    // With 0 it is only asked for more.
    if (size !== 0) this.#passOn();
    return super.read(size);
  }

  #gather(chunk: Buffer): void {
    const bytes = this.#gatheredBytes + chunk.length;
    if (bytes > this.#gathered.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(CAPACITY_MIN, 2 * bytes));
      this.#gathered.copy(grown, 0, 0, this.#gatheredBytes);
      this.#gathered = grown;
    }
    chunk.copy(this.#gathered, this.#gatheredBytes);
    this.#gatheredBytes = bytes;
    this.#gatheredPieces += 1;
  }

  #passOn(): void {
    if (this.#gatheredBytes === 0) return;
    const gathered = this.#gathered.subarray(0, this.#gatheredBytes);
    this.#gathered = EMPTY;
    this.#gatheredBytes = 0;
    this.#gatheredPieces = 0;
    super.push(gathered);
  }
}

const EMPTY = Buffer.alloc(0);
