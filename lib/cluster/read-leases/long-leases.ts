/**
 * Remembers the leases longer than `LEASE_MS` that this node has granted or accepted, so that it can wait them
 * out. Only nodes with an arbiter use such leases, and only on slow links (see `lease-length.ts`).
 *
 * - A holder that accepts a grant opens no epoch for twice its length. The primary lets no replica read beyond
 *   that time (`GrantedLeases.isOutwaitedBy`), so holders with leases of different lengths can be mixed.
 * - Before a switchover, the old primary lets the long leases run down. Its successor need not know of them.
 * - A node marks its disk before its first long lease. If it finds the mark at its start, it assumes that the
 *   longest possible lease has just begun.
 */
import { assert } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import { DRIFT_MAX, LEASE_MS, LEASE_MS_MAX } from './step-lease.ts';

/** The mark is removed after this long without a long lease. All waits for one are over by then. */
const MARK_KEPT_MS = 5 * LEASE_MS_MAX;
assert(MARK_KEPT_MS > 2 * LEASE_MS_MAX * (1 + DRIFT_MAX), 'the mark outlasts two long leases');

/** The file that holds the mark. Its owner saves each change soon. */
export interface LeaseMarkFile {
  hasLongLeases: boolean;
  readonly isSaved: boolean;
}

export class LongLeases {
  readonly #clock: Clock;
  readonly #file: LeaseMarkFile;
  readonly #leaseMsMax: number;
  #isMarkDurable: boolean;
  #wantedMs = Number.NEGATIVE_INFINITY;
  #leasedUntilMs = Number.NEGATIVE_INFINITY;
  #promisedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, file: LeaseMarkFile, failoverAfterMs: number = LIMITS.failoverAfterMs) {
    this.#clock = clock;
    this.#file = file;
    // A successor's wait of two leases has to fit into `failoverAfterMs`.
    const fittingMs = Math.floor(failoverAfterMs / 2 / (1 + DRIFT_MAX));
    this.#leaseMsMax = Math.min(Math.max(fittingMs, LEASE_MS), LEASE_MS_MAX);
    this.#isMarkDurable = file.hasLongLeases;
    if (file.hasLongLeases) this.admit(LEASE_MS_MAX);
  }

  /** The longest lease that this node agrees to. It is short while the mark waits for the disk. */
  get leaseMsMax(): number {
    return this.#file.hasLongLeases && !this.#isMarked() ? LEASE_MS : this.#leaseMsMax;
  }

  /** The time until every long lease has ended, or 0. */
  get leftMs(): number {
    return Math.max(0, this.#leasedUntilMs - this.#clock.monotonicMs());
  }

  /** The monotonic time before which this node must not replace the primary. */
  get promisedUntilMs(): number {
    return this.#promisedUntilMs;
  }

  /** Call this before granting or accepting any lease. Returns false if that is not safe yet. */
  admit(leaseMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (leaseMs <= LEASE_MS) {
      if (nowMs - this.#wantedMs > MARK_KEPT_MS) {
        this.#file.hasLongLeases = false;
        this.#isMarkDurable = false;
      }
      return true;
    }
    this.#wantedMs = nowMs;
    this.#file.hasLongLeases = true;
    if (!this.#isMarked()) return false;
    const waitMs = leaseMs * (1 + DRIFT_MAX);
    this.#leasedUntilMs = Math.max(this.#leasedUntilMs, nowMs + waitMs);
    this.#promisedUntilMs = Math.max(this.#promisedUntilMs, nowMs + 2 * waitMs);
    return true;
  }

  #isMarked(): boolean {
    this.#isMarkDurable ||= this.#file.hasLongLeases && this.#file.isSaved;
    return this.#isMarkDurable;
  }
}
