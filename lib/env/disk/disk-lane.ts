import { Broadcast } from '../../base/async/broadcast.ts';

/**
 * Runs work on a disk other than the node's own, one piece at a time. If that disk hangs, each call to it
 * blocks a thread, and the node's log needs the same few threads.
 */
export class DiskLane {
  readonly #finished = new Broadcast();
  #isBusy = false;

  /** Rejects with the signal's reason if the signal aborts before the work has begun. */
  async run<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    while (this.#isBusy) await this.#finished.next(signal);
    signal.throwIfAborted();
    this.#isBusy = true;
    try {
      return await work();
    } finally {
      this.#isBusy = false;
      this.#finished.fire();
    }
  }
}
