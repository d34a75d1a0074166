/**
 * Runs the transactions that read all or much of a large collection, as HGETALL and RENAME do. Such reads run
 * one at a time, so that only one collection is decoded in memory. They use a separate thread, so that they
 * don't block other commands.
 */
import { unlessAborted } from '../../../base/async/unless-aborted.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { ScriptThread } from '../../evaluator/run/script-thread.ts';
import { type PendingTransaction, isAwaited } from './pending-transaction.ts';

/**
 * A large read waits up to this long for clients to consume their replies and so free memory. It then starts
 * anyway, and the gateway may have to disconnect a client to stay within its memory limit.
 */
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
   * Runs `work`, a read of many pages, once the earlier such reads have finished. If `signal` aborts, the
   * wait ends early, but `work` is still called, and must handle the abort.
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
      // Large reads run one at a time, and this one has finished. Restart the timeouts of the clients that
      // wait behind it, so that they don't time out merely because the queue is long.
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
