/**
 * Decides whether a follower is fast enough for writes to wait for it. An occasional delay is normal, but
 * repeated delays would keep slowing down writes. Each delay counts as a "strike". After three strikes, the
 * follower is too slow until it has kept up for a while.
 */
import type { Follower } from '../membership/follower.ts';
import { LEASE_MS } from './step-lease.ts';

/** A follower that takes longer than this to apply an operation is late, and gets no read lease. */
export const STEP_LAG_MS_MAX = 200;
/** A late holder stays in the leader record up to this lag. */
export const HOLDER_LAG_MS_MAX = 400;
/**
 * A holder that the primary can't remove from the leader record keeps its lease up to this lag, whatever
 * its strikes. Writes must wait for it in any case, and slow writes are better than none.
 */
export const FIXED_HOLDER_LAG_MS_MAX = 2_000;
const STRIKES_MAX = 3;
/** Once a follower has kept up for this long, its strike count is reset. */
const STRIKE_RESET_MS = 5_000;

export class StepPace {
  readonly #lagMsMax: number;
  #strikeCount = 0;
  #lateMs = Number.NEGATIVE_INFINITY;
  /** The last LSN that the follower applied late. Several confirmations can show the same delay. */
  #lateLsn = -1;
  #leasedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(lagMsMax: number) {
    this.#lagMsMax = lagMsMax;
  }

  allows(lagMs: number): boolean {
    return this.#strikeCount < STRIKES_MAX && lagMs <= this.#lagMsMax;
  }

  noteGrant(nowMs: number): void {
    this.#leasedUntilMs = nowMs + LEASE_MS;
  }

  /** Records a strike if `lagMs`, the time that the follower has taken for its awaited LSN, is too long. */
  noteLag({ awaitedLsn, awaitedSinceMs }: Follower, lagMs: number, nowMs: number): void {
    if (nowMs - this.#lateMs > STRIKE_RESET_MS) this.#strikeCount = 0;
    if (lagMs <= this.#lagMsMax) return;
    // A delay counts once, and only if it began under a lease. Otherwise no write waited for the follower.
    if (awaitedLsn !== this.#lateLsn && awaitedSinceMs < this.#leasedUntilMs) this.#strikeCount += 1;
    this.#lateLsn = awaitedLsn;
    this.#lateMs = nowMs;
  }
}
