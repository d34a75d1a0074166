import { KIB } from '../../base/limits.ts';
import { http } from '../../env/network/node-http.ts';

/**
 * Only chunks below this size are merged. For larger chunks, the overhead of one object each is negligible.
 */
const SMALL_BYTES = 1 * KIB;
const CAPACITY_MIN = 256;
/** A chunk counts as at least this many bytes. Tiny ones cost CPU time too, so they must pause the socket early. */
const CHUNK_COST_BYTES = 256;

/**
 * Merges small chunks of a body while they wait to be read. Node.js keeps an object for each chunk, but pauses the
 * socket by bytes, so 64 KiB in one-byte chunks would take 20 MB.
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
    // Set a small chunk aside for the next `read`. That call is sure to come only if the stream has unread data.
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
    // Hand over what `push` has set aside, except for `read(0)`, which consumes nothing.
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
