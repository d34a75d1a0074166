import { setTimeout } from 'node:timers/promises';
import { waitUntil } from './wait-until.ts';

const INTERVAL_MS = 500;
const WRITES_AS_PROOF = 5;

/** Repeats a write until it is disposed of. The first failure ends it. */
export class Writer implements AsyncDisposable {
  acknowledged = 0;
  longestWriteMs = 0;
  readonly #running: Promise<void>;
  #isStopping = false;
  #failure: Error | undefined;

  constructor(write: () => Promise<void>, intervalMs = INTERVAL_MS) {
    this.#running = this.#repeat(write, intervalMs).catch((cause: unknown) => {
      this.#failure = new Error(`a write failed: ${String(cause)}`, { cause });
    });
  }

  get summary(): string {
    return `${this.acknowledged} writes; the longest took ${this.longestWriteMs.toFixed(0)} ms`;
  }

  /** Resolves when writes that began after this call were acknowledged. Rejects if any write has failed. */
  async untilMoreWrites(): Promise<void> {
    const goal = this.acknowledged + WRITES_AS_PROOF;
    await waitUntil(() => this.acknowledged >= goal || this.#failure !== undefined);
    if (this.#failure !== undefined) throw this.#failure;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #repeat(write: () => Promise<void>, intervalMs: number): Promise<void> {
    while (!this.#isStopping) {
      const startMs = performance.now();
      await write();
      this.acknowledged += 1;
      this.longestWriteMs = Math.max(this.longestWriteMs, performance.now() - startMs);
      await setTimeout(intervalMs);
    }
  }
}
