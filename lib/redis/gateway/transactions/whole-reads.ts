/**
 * Runs the transactions that read all or much of a large collection, as HGETALL and RENAME do. Such reads run
 * one at a time, so that only one collection is decoded in memory. They use a separate thread, so that they
 * don't block other commands.
 */
import { unlessAborted } from '../../../base/async/unless-aborted.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { ScriptThread } from '../../evaluator/run/script-thread.ts';
import { type PendingTransaction, isAwaited } from './pending-transaction.ts';

/** How long a read waits for free memory. It then starts anyway, which may get a client evicted. */
const MEMORY_WAIT_MS_MAX = 5_000;
const POLL_MS = 10;

export class WholeReads {
  readonly thread: ScriptThread;
  readonly #clock: Clock;
  readonly #hasRoom: () => boolean;
  readonly #queued = new Set<readonly PendingTransaction[]>();
  #last: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, thread: ScriptThread, hasRoom: () => boolean) {
    this.#clock = clock;
    this.thread = thread;
    this.#hasRoom = hasRoom;
  }

  /**
   * Runs `work` after the earlier reads. An abort ends the wait, but `work` still runs and must handle it.
   */
  async run<Result>(
    transactions: readonly PendingTransaction[],
    signal: AbortSignal,
    work: () => Promise<Result>,
  ): Promise<Result> {
    const earlier = this.#last;
    const ended = Promise.withResolvers<void>();
    this.#last = earlier.then(() => ended.promise);
    this.#queued.add(transactions);
    try {
      await unlessAborted(earlier, signal);
      for (
        let waitedMs = 0;
        waitedMs < MEMORY_WAIT_MS_MAX && !this.#hasRoom() && !signal.aborted;
        waitedMs += POLL_MS
      ) {
        await sleep(this.#clock, POLL_MS);
      }
      const result = await work();
      // The waiting clients must not time out merely because the queue is long.
      if (!signal.aborted) {
        for (const pending of [...this.#queued].flat().filter(isAwaited)) pending.caller.noteProgress();
      }
      return result;
    } finally {
      this.#queued.delete(transactions);
      ended.resolve();
    }
  }
}
