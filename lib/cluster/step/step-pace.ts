/**
 * Whether a follower is quick enough for a lease. Any replica is late now and then. One that is late again
 * and again would hold up writes each time, so it gets no lease until it has kept up for a while.
 */
import type { Follower } from '../replication/follower.ts';
import { LEASE_MS } from './step-lease.ts';

/** A follower that lacks an operation for longer is late. */
export const STEP_LAG_MS_MAX = 200;
const STRIKES_MAX = 3;
/** After so long without being late, all strikes are forgotten. */
const CALM_MS = 5_000;

export class StepPace {
  #strikeCount = 0;
  #lateMs = Number.NEGATIVE_INFINITY;
  /** What it was late with: that counts once, however long it takes. */
  #lateLsn = -1;
  #leasedUntilMs = Number.NEGATIVE_INFINITY;

  get isSteady(): boolean {
    return this.#strikeCount < STRIKES_MAX;
  }

  noteGrant(nowMs: number): void {
    this.#leasedUntilMs = nowMs + LEASE_MS;
  }

  /** @param follower its record before the confirmation. */
  noteConfirmation({ appliedLsn, awaitedLsn, awaitedSinceMs }: Follower, nowMs: number): void {
    if (nowMs - this.#lateMs > CALM_MS) this.#strikeCount = 0;
    if (appliedLsn >= awaitedLsn || nowMs - awaitedSinceMs <= STEP_LAG_MS_MAX) return;
    // Catching up without a lease holds up no write.
    if (awaitedLsn !== this.#lateLsn && awaitedSinceMs < this.#leasedUntilMs) this.#strikeCount += 1;
    this.#lateLsn = awaitedLsn;
    this.#lateMs = nowMs;
  }
}
