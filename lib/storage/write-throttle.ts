/**
 * Slows commits down smoothly when SQLite falls behind the log, so that they do not stall at a hard limit.
 *
 * A backlog shrinks in large steps: when a transaction or a checkpoint ends. The throttle therefore spreads
 * the headroom that is left over the time that such a step takes:
 *
 *   allowed rate = headroom / duration of a step
 *
 * While steps are short or the headroom is large, that rate is far above any load and nothing waits. As the
 * headroom shrinks, the rate falls with it, so the headroom is never used up.
 */
import { MIB } from '../base/limits.ts';
import { type Clock, sleep } from '../env/time/clock.ts';

/** Work that commits leave behind for a background task. */
export interface Backlog {
  /** How many more bytes the backlog should take. It is negative if the backlog is above its target. */
  readonly headroomBytes: number;
  /** How long the task needs for one step. It is 0 if slowing commits down would not help. */
  readonly stepMs: number;
}

/** Even a backlog without headroom admits this much in each step, up to its hard limit. */
const HEADROOM_BYTES_MIN = 8 * MIB;
/** Timers are too coarse for a shorter wait, so its debt is carried over to a later commit. */
const WAIT_MS_MIN = 2;
/** A waiting commit checks this often whether a finished step has raised the allowed rate. */
const RECHECK_MS = 20;

export class WriteThrottle {
  readonly #clock: Clock;
  readonly #backlogs: readonly Backlog[];
  /** The bytes that were admitted ahead of the allowed rate, as of `#settledAtMs`. */
  #debtBytes = 0;
  #settledAtMs = 0;

  constructor(clock: Clock, backlogs: readonly Backlog[]) {
    this.#clock = clock;
    this.#backlogs = backlogs;
  }

  /**
   * Admits a commit of `bytes`, and returns a promise only if it has to wait first. A commit pays off at most
   * twice its own size, so a small write does not wait for the large batch before it.
   */
  admit(bytes: number): Promise<void> | undefined {
    this.#settle();
    const waiting = this.#waitForDebt(Math.max(0, this.#debtBytes - 2 * bytes));
    if (waiting !== undefined) return waiting.then(() => void (this.#debtBytes += bytes));
    this.#debtBytes += bytes;
    return undefined;
  }

  /**
   * Returns a promise while a large commit would have to wait. Bulk work awaits it before each batch, so that
   * its waiting does not hold up the other writes in the queue.
   */
  waitForBulk(): Promise<void> | undefined {
    return this.#waitForDebt(0);
  }

  #waitForDebt(debtBytesMax: number): Promise<void> | undefined {
    const waitMs = this.#settle() * (this.#debtBytes - debtBytesMax);
    if (waitMs < WAIT_MS_MIN) return undefined;
    return sleep(this.#clock, Math.min(waitMs, RECHECK_MS)).then(() => this.#waitForDebt(debtBytesMax));
  }

  /** Pays off debt for the time that has passed, and returns the milliseconds that one byte costs now. */
  #settle(): number {
    let msPerByte = 0;
    for (const { headroomBytes, stepMs } of this.#backlogs) {
      msPerByte = Math.max(msPerByte, stepMs / Math.max(headroomBytes, HEADROOM_BYTES_MIN));
    }
    const nowMs = this.#clock.monotonicMs();
    const paidBytes = msPerByte === 0 ? this.#debtBytes : (nowMs - this.#settledAtMs) / msPerByte;
    this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
    this.#settledAtMs = nowMs;
    return msPerByte;
  }
}
