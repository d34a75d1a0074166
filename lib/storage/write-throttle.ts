/**
 * Slows commits down smoothly when SQLite falls behind the log, so that they do not stall at a hard limit.
 *
 * SQLite catches up only when a transaction or a checkpoint (a "step") finishes. Until then, its unfinished
 * work (the "backlog") grows. The bytes by which the backlog may still grow (the "headroom") have to last for
 * one step:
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
  /** The bytes left until the backlog reaches its target size. Negative if that size is exceeded. */
  readonly headroomBytes: number;
  /**
   * The duration of one transaction or checkpoint that reduces this backlog. If the duration is 0, this
   * backlog does not slow commits down.
   */
  readonly stepMs: number;
  /** How many bytes one transaction or checkpoint takes off the backlog, if there is a limit. */
  readonly stepBytes?: number;
}

/**
 * The smallest headroom that is used to compute the allowed write rate. This minimum keeps the rate above
 * zero, so the throttle never stops commits completely. The file header explains headroom.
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
  /** The number of bytes written in excess of the allowed write rate. This debt shrinks as time passes. */
  #debtBytes = 0;
  #settledAtMs = 0;

  constructor(clock: Clock, backlogs: readonly Backlog[]) {
    this.#clock = clock;
    this.#backlogs = backlogs;
  }

  /**
   * Counts a commit of `bytes` against the allowed write rate. Returns a promise if the commit has to wait
   * first, and otherwise undefined.
   *
   * The wait is at most `2 * bytes / rate`. So a small commit does not wait long, even after a large commit.
   */
  admit(bytes: number): Promise<void> | undefined {
    const msPerByte = this.#settle();
    const waiting = this.#waitForDebt(Math.max(0, this.#debtBytes - 2 * bytes), msPerByte);
    if (waiting !== undefined) return waiting.then(() => void (this.#debtBytes += bytes));
    this.#debtBytes += bytes;
    return undefined;
  }

  /**
   * Returns a promise that resolves when commits are back within the allowed write rate. Returns undefined if
   * no wait is needed.
   *
   * Bulk work, such as an import, calls this before it queues each batch. The batch then waits outside the
   * queue, and does not block other clients.
   */
  waitForBulk(): Promise<void> | undefined {
    return this.#waitForDebt(0);
  }

  #waitForDebt(debtBytesMax: number, msPerByte = this.#settle()): Promise<void> | undefined {
    const waitMs = msPerByte * (this.#debtBytes - debtBytesMax);
    if (waitMs < WAIT_MS_MIN) return undefined;
    return sleep(this.#clock, Math.min(waitMs, RECHECK_MS)).then(() => this.#waitForDebt(debtBytesMax));
  }

  /**
   * Reduces `#debtBytes` by the number of bytes that the allowed rate has permitted since the last call.
   * @returns the current allowed rate, in milliseconds per byte.
   */
  #settle(): number {
    let msPerByte = 0;
    for (const { headroomBytes, stepMs, stepBytes = Infinity } of this.#backlogs) {
      // A backlog above its target must shrink. So the lowest write rate adds less than one step removes.
      const headroomBytesMin = Math.min(HEADROOM_BYTES_MIN, stepBytes / 2);
      msPerByte = Math.max(msPerByte, stepMs / Math.max(headroomBytes, headroomBytesMin));
    }
    const nowMs = this.#clock.monotonicMs();
    const paidBytes = msPerByte === 0 ? this.#debtBytes : (nowMs - this.#settledAtMs) / msPerByte;
    this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
    this.#settledAtMs = nowMs;
    return msPerByte;
  }
}
