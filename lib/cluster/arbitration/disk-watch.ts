/**
 * Notices that a write to the log does not finish. It takes samples, so the write path pays nothing for it.
 */
import type { Clock } from '../../env/time/clock.ts';
import type { Committer } from '../../storage/committer.ts';

export class DiskWatch {
  readonly #clock: Clock;
  readonly #hungAfterMs: number;
  /** The write that was under way at the last sample, and when a sample first saw it. */
  #write: { readonly count: number; readonly seenMs: number } | undefined;
  #isHung = false;

  constructor(clock: Clock, hungAfterMs: number) {
    this.#clock = clock;
    this.#hungAfterMs = hungAfterMs;
  }

  get isHung(): boolean {
    return this.#isHung;
  }

  sample(committer: Pick<Committer, 'isWriting' | 'writtenCount'> | undefined): void {
    const nowMs = this.#clock.monotonicMs();
    if (committer?.isWriting !== true) this.#write = undefined;
    else if (committer.writtenCount !== this.#write?.count) {
      this.#write = { count: committer.writtenCount, seenMs: nowMs };
    }
    this.#isHung = this.#write !== undefined && nowMs - this.#write.seenMs >= this.#hungAfterMs;
  }
}
