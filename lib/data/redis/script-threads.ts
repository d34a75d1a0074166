/**
 * The primary's two threads for Lua. A script that has never ended well here is on trial, and such scripts get only one
 * thread at a time. So the other thread keeps serving the proven scripts, however many runaways arrive.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import { ScriptEnded, ScriptThread } from '../../evaluator/run/script-thread.ts';
import { REDIS_LIMITS } from './limits.ts';
import { Declined } from './redis-call.ts';

interface Waiter {
  readonly isOnTrial: boolean;
  readonly begin: (thread: ScriptThread) => void;
  readonly decline: (error: Declined) => void;
}

export class ScriptThreads {
  readonly #threads: readonly ScriptThread[];
  /** The thread that has worked last comes last. It has the warmest caches. */
  readonly #free: ScriptThread[] = [];
  #waiters: Waiter[] = [];
  /** This thread runs a script on trial, or recovers from one. */
  #trialThread: ScriptThread | undefined;
  #isTrialThreadRecovering = false;
  #state: 'unused' | 'running' | 'stopped' = 'unused';

  constructor(clock: Clock) {
    this.#threads = [0, 1].map(() => new ScriptThread(clock, REDIS_LIMITS.scriptThread));
  }

  /** Gives `work` a thread of its own. The first call starts both threads. @throws Declined. */
  async use<Result>(isOnTrial: boolean, work: (thread: ScriptThread) => Promise<Result>): Promise<Result> {
    if (this.#state === 'unused') {
      this.#state = 'running';
      for (const thread of this.#threads) this.#freeWhenReady(thread);
    }
    const thread = await new Promise<ScriptThread>((begin, decline) => {
      this.#waiters.push({ isOnTrial, begin, decline });
      this.#assign();
    });
    try {
      if (this.#state === 'stopped') {
        throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      }
      return await work(thread);
    } catch (error) {
      if (isOnTrial && error instanceof ScriptEnded) {
        this.#isTrialThreadRecovering = true;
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

  /** A thread that can't start is freed too, so that the next call meets its error. */
  #freeWhenReady(thread: ScriptThread): void {
    const starting = this.#state === 'stopped' ? [] : [thread.untilReady()];
    void Promise.allSettled(starting).then(() => {
      if (this.#trialThread === thread) {
        this.#trialThread = undefined;
        this.#isTrialThreadRecovering = false;
      }
      this.#free.push(thread);
      this.#assign();
    });
  }

  #assign(): void {
    // A script that waited for the new thread would hold up its gateway's other writes, as rule P13 demands.
    if (this.#isTrialThreadRecovering) {
      for (const { isOnTrial, decline } of this.#waiters) {
        if (isOnTrial) decline(new Declined('script-limit'));
      }
      this.#waiters = this.#waiters.filter(({ isOnTrial }) => !isOnTrial);
    }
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
