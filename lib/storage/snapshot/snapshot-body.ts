/**
 * Streams a range of a file as a response body. Each chunk is read on demand into the same buffer, so a
 * transfer holds one chunk of memory and creates no garbage.
 */
import { KIB } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { DiskFile } from '../../env/disk/disk.ts';
import { TransportError } from '../../env/network/transport.ts';
import { type Progress, ProgressMeter } from './progress-meter.ts';
import type { SnapshotDraft } from './snapshot-draft.ts';

/** Each chunk costs the main thread a round trip to the thread pool. */
const CHUNK_BYTES = 256 * KIB;

export interface SnapshotBodyOptions {
  readonly file: DiskFile;
  readonly fromByte: number;
  readonly endByte: number;
  /** Resolves once the file has its last bytes, which are a checksum of the others. */
  readonly written: Promise<unknown>;
  /** Tells which bytes may be sent, if the file began as a draft. */
  readonly draft: SnapshotDraft | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
  /** Is called once, when the body no longer needs the file. `complete` is true if every byte was read. */
  readonly onReleased: (complete: boolean) => void;
}

export class SnapshotBody implements AsyncIterableIterator<Uint8Array> {
  readonly #options: SnapshotBodyOptions;
  readonly #meter: ProgressMeter;
  readonly #memory: Buffer;
  #offset: number;
  #lastPulledMs: number;
  #cut = false;
  #released = false;
  #isWritten = false;
  /** Resolves when the read in progress, if any, has finished. */
  #reading: Promise<unknown> = Promise.resolve();
  readonly #onAbort = (): void => void this.#release();

  constructor(options: SnapshotBodyOptions) {
    this.#options = options;
    this.#memory = Buffer.allocUnsafeSlow(Math.min(CHUNK_BYTES, options.endByte - options.fromByte));
    this.#offset = options.fromByte;
    this.#meter = new ProgressMeter(options.clock, options.endByte - options.fromByte);
    this.#lastPulledMs = options.clock.monotonicMs();
    options.signal?.addEventListener('abort', this.#onAbort, { once: true });
    if (options.signal?.aborted === true) this.#onAbort();
  }

  get progress(): Progress {
    return this.#meter.progress;
  }

  get lastPulledMs(): number {
    return this.#lastPulledMs;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    this.#lastPulledMs = this.#options.clock.monotonicMs();
    const { draft, endByte } = this.#options;
    const finalBytes =
      draft === undefined ? endByte : await draft.finalBytesPast(Math.min(this.#offset, endByte - 1));
    // Throw instead of ending the body, so that the reader does not mistake a part for the whole file.
    if (this.#cut) throw new TransportError('the snapshot was removed', { mayHaveArrived: true });
    const count = Math.min(CHUNK_BYTES, Math.min(finalBytes, endByte) - this.#offset);
    if (this.#released || count === 0) {
      await this.#release();
      return { done: true, value: undefined };
    }
    const piece = this.#memory.subarray(0, count);
    const reading = this.#options.file.readAt(this.#offset, piece);
    this.#reading = reading.catch(() => {});
    const got = await reading;
    if (got === 0) {
      if (this.#isWritten) {
        throw new TransportError(`the snapshot ends at byte ${this.#offset}`, { mayHaveArrived: true });
      }
      await this.#options.written;
      this.#isWritten = true;
      return await this.next();
    }
    this.#offset += got;
    this.#meter.add(got);
    return { done: false, value: piece.subarray(0, got) };
  }

  async return(): Promise<IteratorResult<Uint8Array>> {
    await this.#release();
    return { done: true, value: undefined };
  }

  /** Aborts the transfer with an error, because its file is about to be removed. */
  async cut(): Promise<void> {
    this.#cut = true;
    await this.#release();
  }

  async #release(): Promise<void> {
    if (this.#released) return;
    this.#released = true;
    this.#options.signal?.removeEventListener('abort', this.#onAbort);
    // Wait for the running read, because a closed descriptor could be reused for another file.
    await this.#reading;
    this.#options.onReleased(this.#offset === this.#options.endByte);
    await this.#options.file.close();
  }
}
