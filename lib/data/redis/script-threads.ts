/**
 * The primary's two threads for Lua. A script that has never ended well here is on trial, and such scripts get only one
 * thread at a time. So the other thread keeps serving the proven scripts, however many runaways arrive.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import { ScriptThread } from '../../evaluator/run/script-thread.ts';
import { REDIS_LIMITS } from './limits.ts';

interface Waiter {
  readonly isOnTrial: boolean;
  readonly begin: (thread: ScriptThread) => void;
}

export class ScriptThreads {
  readonly #threads: readonly ScriptThread[];
  /** The thread that has worked last comes last. It has the warmest caches. */
  readonly #free: ScriptThread[] = [];
  readonly #waiters: Waiter[] = [];
  /** This thread runs a script on trial, or recovers from one. */
  #trialThread: ScriptThread | undefined;
  #state: 'unused' | 'running' | 'stopped' = 'unused';

  constructor(clock: Clock) {
    this.#threads = [0, 1].map(() => new ScriptThread(clock, REDIS_LIMITS.scriptThread));
  }

  /** Gives `work` a thread of its own. The first call starts both threads. */
  async use<Result>(isOnTrial: boolean, work: (thread: ScriptThread) => Promise<Result>): Promise<Result> {
    if (this.#state === 'unused') {
      this.#state = 'running';
      for (const thread of this.#threads) this.#freeWhenReady(thread);
    }
    const thread = await new Promise<ScriptThread>((begin) => {
      this.#waiters.push({ isOnTrial, begin });
      this.#assign();
    });
    try {
      if (this.#state === 'stopped') {
        throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      }
      return await work(thread);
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

  /** A thread that can't start is freed too, so that the next call meets its error. */
  #freeWhenReady(thread: ScriptThread): void {
    const starting = this.#state === 'stopped' ? [] : [thread.untilReady()];
    void Promise.allSettled(starting).then(() => {
      if (this.#trialThread === thread) this.#trialThread = undefined;
      this.#free.push(thread);
      this.#assign();
    });
  }

  #assign(): void {
    while (this.#free.length > 0) {
      const index = this.#waiters.findIndex(({ isOnTrial }) => !isOnTrial || this.#trialThread === undefined);
      if (index === -1) return;
      const { isOnTrial, begin } = this.#waiters.splice(index, 1)[0]!;
      const thread = this.#free.pop()!;
      if (isOnTrial) this.#trialThread = thread;
      begin(thread);
    }
  }
}
