import { KIB } from '../../base/limits.ts';
import { http } from '../../env/network/node-http.ts';

/** Chunks of this size or larger are kept as they are, because their object overhead is negligible. */
const SMALL_BYTES = 1 * KIB;
const CAPACITY_MIN = 256;
/**
 * For backpressure, every chunk counts as at least this many bytes, because even a tiny one costs CPU time.
 */
const CHUNK_COST_BYTES = 256;

/**
 * A request whose unread body takes about as much memory as it has bytes. Node keeps each received chunk as
 * an object but counts only its bytes, so 64 KiB in one-byte chunks would take 20 MB. This class merges the
 * small chunks that arrive while an earlier one is still unread.
 */
export class CompactRequest extends http.IncomingMessage {
  #gathered: Buffer = EMPTY;
  #gatheredBytes = 0;
  #gatheredChunks = 0;

  /**
   * Receives a chunk from Node's parser.
   * @returns false to pause the input.
   */
  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    // The first chunk is never held back, because it wakes the body's reader, whose `read` then gets the
    // rest.
    if (chunk !== null && chunk.length < SMALL_BYTES && this.readableLength > 0) {
      this.#gather(chunk);
      return (
        this.readableLength + Math.max(this.#gatheredBytes, CHUNK_COST_BYTES * this.#gatheredChunks) <
        this.readableHighWaterMark
      );
    }
    this.#flush();
    return super.push(chunk, encoding);
  }

  override read(size?: number): unknown {
    // `read(0)` only asks the source for more data and consumes nothing.
    if (size !== 0) this.#flush();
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
    this.#gatheredChunks += 1;
  }

  #flush(): void {
    if (this.#gatheredBytes === 0) return;
    const gathered = this.#gathered.subarray(0, this.#gatheredBytes);
    this.#gathered = EMPTY;
    this.#gatheredBytes = 0;
    this.#gatheredChunks = 0;
    super.push(gathered);
  }
}

const EMPTY = Buffer.alloc(0);
