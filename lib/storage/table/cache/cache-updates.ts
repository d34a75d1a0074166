/** Passes writes to the row cache in groups. The processor can then overlap their slow memory reads. */
import { OperationCursor } from '../../../protocol/operation-codec.ts';
import type { RowCache } from './row-cache.ts';

const GROUP_SIZE_MAX = 64;
const NO_BYTES = Buffer.alloc(0);

export class CacheUpdates {
  readonly #cache: RowCache;
  readonly #operation = new OperationCursor(NO_BYTES);
  readonly #offsets = new Uint32Array(GROUP_SIZE_MAX);
  readonly #hashes = new Uint32Array(GROUP_SIZE_MAX);
  readonly #lsns = new Float64Array(GROUP_SIZE_MAX);
  #bytes: Buffer = NO_BYTES;
  #count = 0;

  constructor(cache: RowCache) {
    this.#cache = cache;
  }

  /** Takes the put or delete at `offset`. Call `flush` before the next read, and before using other `bytes`. */
  add(bytes: Buffer, offset: number, hash: number, lsn: number): void {
    this.#bytes = bytes;
    this.#offsets[this.#count] = offset;
    this.#hashes[this.#count] = hash;
    this.#lsns[this.#count] = lsn;
    this.#count += 1;
    if (this.#count === GROUP_SIZE_MAX) this.flush();
  }

  flush(): void {
    const operation = this.#operation;
    operation.reset(this.#bytes);
    this.#cache.prefetchHashes(this.#hashes, this.#count);
    for (let index = 0; index < this.#count; index += 1) {
      operation.goTo(this.#offsets[index]!);
      this.#cache.update(this.#bytes, operation, this.#hashes[index]!, this.#lsns[index]!);
    }
    this.#count = 0;
    // Let go of the buffer, which may be large.
    this.#bytes = NO_BYTES;
    operation.reset(NO_BYTES);
  }
}
