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

/**
 * Unfinished background work caused by commits: operations not yet applied to SQLite, or log bytes not yet
 * covered by a checkpoint.
 */
export interface Backlog {
  /** The bytes left until the backlog reaches its target size. Negative if it is above the target. */
  readonly headroomBytes: number;
  /**
   * How long the background task takes for one transaction or checkpoint. Set it to 0 if slower commits would
   * not help the task: this backlog then throttles nothing.
   */
  readonly stepMs: number;
}

/**
 * The allowed write rate is computed as if a backlog always had at least this much room left. Otherwise the
 * rate would fall to zero at the backlog's target size. Only the hard limit should stop commits.
 */
const HEADROOM_BYTES_MIN = 8 * MIB;
/**
 * A commit skips any wait shorter than this, because timers are too coarse. A later commit makes up for the
 * skipped time.
 */
const WAIT_MS_MIN = 2;
/**
 * A throttled commit recomputes its wait this often. A transaction or checkpoint that has finished meanwhile
 * may have raised the allowed write rate.
 */
const RECHECK_MS = 20;

export class WriteThrottle {
  readonly #clock: Clock;
  readonly #backlogs: readonly Backlog[];
  /** The bytes by which commits have exceeded the allowed write rate. Last updated at `#settledAtMs`. */
  #debtBytes = 0;
  #settledAtMs = 0;

  constructor(clock: Clock, backlogs: readonly Backlog[]) {
    this.#clock = clock;
    this.#backlogs = backlogs;
  }

  /**
   * Admits a commit of `bytes`. Returns a promise if the commit has to wait first, and otherwise undefined.
   *
   * A commit waits at most as long as writing twice its own size would take at the allowed rate. So a small
   * write does not wait long just because a large batch came before it.
   */
  admit(bytes: number): Promise<void> | undefined {
    this.#settle();
    const waiting = this.#waitForDebt(Math.max(0, this.#debtBytes - 2 * bytes));
    if (waiting !== undefined) return waiting.then(() => void (this.#debtBytes += bytes));
    this.#debtBytes += bytes;
    return undefined;
  }

  /**
   * Returns a promise if earlier commits have exceeded the allowed write rate. Bulk work, such as an import,
   * awaits it before queueing each batch. Waiting inside the write queue would hold up other writes.
   */
  waitForBulk(): Promise<void> | undefined {
    return this.#waitForDebt(0);
  }

  #waitForDebt(debtBytesMax: number): Promise<void> | undefined {
    const waitMs = this.#settle() * (this.#debtBytes - debtBytesMax);
    if (waitMs < WAIT_MS_MIN) return undefined;
    return sleep(this.#clock, Math.min(waitMs, RECHECK_MS)).then(() => this.#waitForDebt(debtBytesMax));
  }

  /**
   * Reduces the debt, the bytes that commits have written in excess of the allowed rate. It subtracts the
   * bytes that the rate has allowed since the last call.
   * @returns the current allowed rate, in milliseconds per byte.
   */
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
