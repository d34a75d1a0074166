import { KIB } from '../../base/limits.ts';
import { http } from '../../env/network/node-http.ts';

/**
 * Only chunks below this size are merged. For larger chunks, the overhead of one object each is negligible.
 */
const SMALL_BYTES = 1 * KIB;
const CAPACITY_MIN = 256;
/**
 * For backpressure, every chunk counts as at least this many bytes, because even a tiny one costs CPU time.
 */
const CHUNK_COST_BYTES = 256;

/**
 * A request that buffers its unread body compactly. Node.js keeps each received chunk as a separate object,
 * but its backpressure counts only the bytes. So 64 KiB in one-byte chunks would take 20 MB. This class
 * merges the small chunks that arrive while an earlier one is still unread.
 */
export class CompactRequest extends http.IncomingMessage {
  #gathered: Buffer = EMPTY;
  #gatheredBytes = 0;
  #gatheredChunks = 0;

  /**
   * Receives a chunk of the body from the HTTP parser of Node.js.
   * @returns false to pause the input.
   */
  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    // Hold a small chunk back for merging only if an earlier chunk is still unread. That earlier chunk
    // guarantees that the body's reader will call `read`, which releases the merged chunks.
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
    // Release the merged chunks to the reader, except on `read(0)`, which only asks the source for more data
    // and consumes nothing.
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
