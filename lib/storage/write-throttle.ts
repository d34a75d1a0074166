/**
 * Slows commits down smoothly when SQLite falls behind the log, so that they do not stall at a hard limit.
 *
 * The work that SQLite has yet to do is the "backlog". The bytes by which it may still grow are its
 * "headroom". A backlog shrinks only at the end of a "step", which is a transaction or a checkpoint. So the
 * headroom has to last for one step:
 *
 *   allowed write rate = headroom / duration of a step
 *
 * Normally that rate is far above any load, and nothing waits. As the headroom shrinks, the rate falls too.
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
   * How long one transaction or checkpoint takes. The value 0 turns throttling off for this backlog. Use it
   * when slowing commits down would not help the background task.
   */
  readonly stepMs: number;
}

/**
 * The least headroom that is used to compute the allowed write rate. Without this minimum, the rate would
 * fall to zero when a backlog reaches its target size. The throttle should slow commits, but never stop them.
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
  /** How many bytes commits have written beyond what the allowed rate permits. It shrinks as time passes. */
  #debtBytes = 0;
  #settledAtMs = 0;

  constructor(clock: Clock, backlogs: readonly Backlog[]) {
    this.#clock = clock;
    this.#backlogs = backlogs;
  }

  /**
   * Admits a commit of `bytes`. Returns a promise if the commit has to wait first, and otherwise undefined.
   *
   * The wait is limited to the time that `2 * bytes` take at the allowed rate. So a small write does not wait
   * long just because a large batch came before it.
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
   * Reduces `#debtBytes` by the bytes that could have been written at the allowed rate since the last call.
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
