/**
 * Decides whether a follower is fast enough to hold a lease. An occasional delay is normal, but repeated
 * delays would keep slowing down writes. Each delay counts as a "strike". After three strikes, the follower
 * gets no lease until it has kept up for a while.
 */
import type { Follower } from '../replication/follower.ts';
import { LEASE_MS } from './step-lease.ts';

/**
 * A follower is late if it takes longer than this to apply an operation. A late follower gets no lease,
 * because writes at `ack=step` would have to wait for it.
 */
export const STEP_LAG_MS_MAX = 200;
const STRIKES_MAX = 3;
/** The count of a follower's late confirmations is reset once it has been on time for this long. */
const STRIKE_RESET_MS = 5_000;

export class StepPace {
  #strikeCount = 0;
  #lateMs = Number.NEGATIVE_INFINITY;
  /**
   * The LSN that the follower most recently applied too late. Remembered so that a delay counts only once.
   */
  #lateLsn = -1;
  #leasedUntilMs = Number.NEGATIVE_INFINITY;

  get isSteady(): boolean {
    return this.#strikeCount < STRIKES_MAX;
  }

  noteGrant(nowMs: number): void {
    this.#leasedUntilMs = nowMs + LEASE_MS;
  }

  /**
   * Counts a strike if the follower has taken too long to apply an operation. Call this for each progress
   * report, before the report is stored in the `Follower`.
   */
  noteConfirmation({ appliedLsn, awaitedLsn, awaitedSinceMs }: Follower, nowMs: number): void {
    if (nowMs - this.#lateMs > STRIKE_RESET_MS) this.#strikeCount = 0;
    if (appliedLsn >= awaitedLsn || nowMs - awaitedSinceMs <= STEP_LAG_MS_MAX) return;
    // Count at most one strike per LSN. Count none if the follower had no lease when the delay began, because
    // writes wait only for lease holders.
    if (awaitedLsn !== this.#lateLsn && awaitedSinceMs < this.#leasedUntilMs) this.#strikeCount += 1;
    this.#lateLsn = awaitedLsn;
    this.#lateMs = nowMs;
  }
}
