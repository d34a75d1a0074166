/**
 * Runs a node's calls of the arbiter, with timeouts that grow while the arbiter is slow. Failovers happen on
 * overloaded machines, where a fixed timeout could fail every call.
 *
 * Only answers make the timeouts grow, so a node notices a silent arbiter early. A call that has timed out
 * stays open for a while, because its late answer shows that the arbiter is merely slow.
 */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import { CALL_TIMEOUT_MS, callArbiter } from './call-arbiter.ts';

/** A timeout grows by this multiple of the slowest recent answer's time. */
const ALLOWANCE_FACTOR = 2;
const ALLOWANCE_MS_MAX = 12_000;
/** A slow answer counts for this long, which covers the time between two probe writes of `ArbiterCheck`. */
const RECENT_MS = 40_000;

interface SlowAnswer {
  readonly waitedMs: number;
  readonly atMs: number;
}

export class ArbiterCalls {
  readonly #clock: Clock;
  readonly #stopping: AbortSignal;
  #slowAnswers: readonly SlowAnswer[] = [];

  /** @param stopping aborts all calls when the node stops. */
  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock;
    this.#stopping = stopping;
  }

  /** The extra time that a wait for the arbiter gets at the moment. It is 0 while the arbiter is fast. */
  get allowanceMs(): number {
    const slowestMs = Math.max(0, ...this.#recentAnswers.map(({ waitedMs }) => waitedMs));
    return Math.min(ALLOWANCE_FACTOR * slowestMs, ALLOWANCE_MS_MAX);
  }

  /** @throws Error if the call fails, takes longer than `timeoutMs` and the allowance, or the node stops. */
  run<Result>(call: (signal: AbortSignal) => Promise<Result>, timeoutMs = CALL_TIMEOUT_MS): Promise<Result> {
    const clock = this.#clock;
    const timedOut = Promise.withResolvers<never>();
    // The wait is counted in ticks, so that a stall of this process does not count against the arbiter.
    let waitedMs = 0;
    const onTick = (): void => {
      waitedMs += TICK_MS;
      if (waitedMs >= timeoutMs + this.allowanceMs) {
        timedOut.reject(new Error(`no answer within ${waitedMs} ms`));
      }
      timer = clock.setTimer(TICK_MS, onTick);
    };
    let timer = clock.setTimer(TICK_MS, onTick);
    const answer = callArbiter(clock, timeoutMs + ALLOWANCE_MS_MAX, call, this.#stopping)
      .finally(() => timer.cancel())
      .then((result) => {
        this.#noteAnswer(waitedMs);
        return result;
      });
    return Promise.race([answer, timedOut.promise]);
  }

  /**
   * Works like `run`, but sends the call again instead of timing out, and then takes the first answer to
   * either. That serves both a slow arbiter and a lost request. It must be harmless if both calls arrive.
   */
  runHedged<Result>(call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.run((signal) => {
      const answered = new AbortController();
      const untilAnswered = AbortSignal.any([signal, answered.signal]);
      const overdue = sleep(this.#clock, CALL_TIMEOUT_MS + this.allowanceMs, untilAnswered);
      const attempts = [call(untilAnswered), overdue.then(() => call(untilAnswered))];
      return Promise.race(attempts).finally(() => answered.abort());
    }, 2 * CALL_TIMEOUT_MS);
  }

  #noteAnswer(waitedMs: number): void {
    if (waitedMs === 0) return;
    this.#slowAnswers = [...this.#recentAnswers, { waitedMs, atMs: this.#clock.monotonicMs() }];
  }

  get #recentAnswers(): readonly SlowAnswer[] {
    const sinceMs = this.#clock.monotonicMs() - RECENT_MS;
    return this.#slowAnswers.filter(({ atMs }) => atMs > sinceMs);
  }
}
