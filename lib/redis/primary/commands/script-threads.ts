/**
 * The primary's two worker threads for Lua. A script is on probation until it has completed within the limits
 * on this primary. Scripts on probation may use only one thread at a time, so runaway scripts can't keep the
 * other thread from serving well-behaved scripts.
 */
import { ShiplogError } from '../../../base/errors.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { ScriptEnded, ScriptThread } from '../../evaluator/run/script-thread.ts';
import { REDIS_LIMITS } from './limits.ts';
import { Declined } from './redis-call.ts';

interface Waiter {
  readonly isOnProbation: boolean;
  readonly begin: (thread: ScriptThread) => void;
  readonly decline: (error: Declined) => void;
}

export class ScriptThreads {
  readonly #threads: readonly ScriptThread[];
  /** The idle threads, as a stack: the most recently used thread has the warmest caches. */
  readonly #free: ScriptThread[] = [];
  #waiters: Waiter[] = [];
  /** The thread that is running a script on probation, or is restarting because that script was killed. */
  #probationThread: ScriptThread | undefined;
  #isProbationThreadRecovering = false;
  #state: 'unused' | 'running' | 'stopped' = 'unused';

  constructor(clock: Clock) {
    this.#threads = [0, 1].map(() => new ScriptThread(clock, REDIS_LIMITS.scriptThread));
  }

  /**
   * Gives `work` exclusive use of a thread, once one is free. The first call starts the threads.
   * @throws Declined for a script on probation while the probation thread is restarting.
   */
  async use<Result>(
    isOnProbation: boolean,
    work: (thread: ScriptThread) => Promise<Result>,
  ): Promise<Result> {
    if (this.#state === 'unused') {
      this.#state = 'running';
      for (const thread of this.#threads) this.#freeWhenReady(thread);
    }
    const thread = await new Promise<ScriptThread>((begin, decline) => {
      this.#waiters.push({ isOnProbation, begin, decline });
      this.#assign();
    });
    try {
      if (this.#state === 'stopped') {
        throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      }
      return await work(thread);
    } catch (error) {
      if (isOnProbation && error instanceof ScriptEnded) {
        this.#isProbationThreadRecovering = true;
        this.#assign();
      }
      throw error;
    } finally {
      this.#freeWhenReady(thread);
    }
  }

  async stop(): Promise<void> {
    const wasUnused = this.#state === 'unused';
    this.#state = 'stopped';
    if (wasUnused) this.#free.push(...this.#threads);
    await Promise.all(this.#threads.map((thread) => thread.stop()));
  }

  /** Returns a thread to the pool once it is ready. If it fails to start, its next user gets the error. */
  #freeWhenReady(thread: ScriptThread): void {
    const starting = this.#state === 'stopped' ? [] : [thread.untilReady()];
    void Promise.allSettled(starting).then(() => {
      if (this.#probationThread === thread) {
        this.#probationThread = undefined;
        this.#isProbationThreadRecovering = false;
      }
      this.#free.push(thread);
      this.#assign();
    });
  }

  #assign(): void {
    // A script that waited for the restart would hold up its gateway's later writes, so decline it.
    if (this.#isProbationThreadRecovering) {
      for (const { isOnProbation, decline } of this.#waiters) {
        if (isOnProbation) decline(new Declined('script-limit'));
      }
      this.#waiters = this.#waiters.filter(({ isOnProbation }) => !isOnProbation);
    }
    while (this.#free.length > 0) {
      const index = this.#waiters.findIndex(
        ({ isOnProbation }) => !isOnProbation || this.#probationThread === undefined,
      );
      if (index === -1) return;
      const { isOnProbation, begin } = this.#waiters.splice(index, 1)[0]!;
      const thread = this.#free.pop()!;
      if (isOnProbation) this.#probationThread = thread;
      begin(thread);
    }
  }
}
