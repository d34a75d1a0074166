/**
 * Decides whether a follower is fast enough to hold a lease. Any replica is late occasionally, but a replica
 * that is late repeatedly would keep delaying writes. After three strikes it gets no lease until it has kept
 * up for a while.
 */
import type { Follower } from '../replication/follower.ts';
import { LEASE_MS } from './step-lease.ts';

/** A follower is late if it takes longer than this to apply an operation. */
export const STEP_LAG_MS_MAX = 200;
const STRIKES_MAX = 3;
/** A follower's strikes are cleared once it has not been late for this long. */
const STRIKE_RESET_MS = 5_000;

export class StepPace {
  #strikeCount = 0;
  #lateMs = Number.NEGATIVE_INFINITY;
  /**
   * The LSN for which the follower was last late. Each LSN counts as one strike, however long the delay
   * lasts.
   */
  #lateLsn = -1;
  #leasedUntilMs = Number.NEGATIVE_INFINITY;

  get isSteady(): boolean {
    return this.#strikeCount < STRIKES_MAX;
  }

  noteGrant(nowMs: number): void {
    this.#leasedUntilMs = nowMs + LEASE_MS;
  }

  /** Counts a strike if the follower is late. Pass the follower's record from before the confirmation. */
  noteConfirmation({ appliedLsn, awaitedLsn, awaitedSinceMs }: Follower, nowMs: number): void {
    if (nowMs - this.#lateMs > STRIKE_RESET_MS) this.#strikeCount = 0;
    if (appliedLsn >= awaitedLsn || nowMs - awaitedSinceMs <= STEP_LAG_MS_MAX) return;
    // A follower without a lease delays no write, so its lateness is not a strike.
    if (awaitedLsn !== this.#lateLsn && awaitedSinceMs < this.#leasedUntilMs) this.#strikeCount += 1;
    this.#lateLsn = awaitedLsn;
    this.#lateMs = nowMs;
  }
}
