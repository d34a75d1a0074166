/**
 * Cluster time is the clock by which keys expire on all nodes. It follows the primary's wall clock. A replica
 * learns the time from heartbeats, and uses its own monotonic clock between them.
 *
 * - Cluster time does not go back, even at a failover. Only a replica that is far ahead of the primary
 *   corrects its time backwards (see `LATE_MS_MAX`).
 * - If the primary's wall clock differs from cluster time, cluster time runs 1 % faster or slower until they
 *   agree. So adjusting a clock or changing the primary never makes many keys expire at once.
 * - After the machine was suspended, cluster time jumps forward by the length of the suspend.
 */
import { type SuspendClock, SuspendDetector } from '../../env/time/suspend-detector.ts';

export interface ClusterTimeOptions {
  readonly clock: SuspendClock;
  /** Returns true while this node is the primary. */
  readonly leads: () => boolean;
  /**
   * How far this machine's clock was ahead of cluster time (the shared clock by which keys expire) when the
   * node last ran. Default: 0.
   */
  readonly clockAheadMs?: number | undefined;
}

/**
 * When cluster time (the clock by which keys expire) differs from the primary's wall clock, cluster time runs
 * this much faster or slower until the two agree. 0.01 is 1 %.
 */
const PRIMARY_SHARE = 0.01;
/**
 * A replica that is ahead of the primary's time runs its clock this much slower (0.05 is 5 %) to close the
 * gap. This must exceed `PRIMARY_SHARE`, because the primary may be slowing its own clock by that much.
 */
const REPLICA_SHARE = 0.05;
/**
 * If a replica's clock is at least this far ahead of the time in a heartbeat, the clock is set back at once.
 *
 * A smaller gap may just be a delayed heartbeat. A gap of this size can not be, because the connection would
 * have timed out first. So the replica's clock is wrong, as can happen to a former primary that was cut off.
 */
const LATE_MS_MAX = 15_000;

export class ClusterTime {
  readonly #options: ClusterTimeOptions;
  readonly #suspends: SuspendDetector;
  #ms: number;
  /** The monotonic time at which `#ms` was last updated. */
  #atMs: number;
  /**
   * The lead of this replica's clock over the primary's. Each heartbeat sets it, and it shrinks while the
   * replica slows its clock down.
   */
  #aheadMs = 0;
  /** False until this node has received a primary's time or has become the primary. */
  #isKnown = false;
  /**
   * Heartbeats that arrive before this monotonic time may not set the clock back. It is set when the machine
   * wakes from sleep, because old heartbeats may still be waiting in a socket then.
   */
  #wakingUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: ClusterTimeOptions) {
    this.#options = options;
    this.#ms = options.clock.wallMs() - (options.clockAheadMs ?? 0);
    this.#atMs = options.clock.monotonicMs();
    this.#suspends = new SuspendDetector(options.clock);
  }

  /** Returns cluster time in whole milliseconds since 1970. */
  nowMs(): number {
    this.#advance();
    return Math.floor(this.#ms);
  }

  /** False while this node relies on its own clock because it has neither seen a primary nor been one. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** How far this node's wall clock is ahead of cluster time. */
  get clockAheadMs(): number {
    return this.#options.clock.wallMs() - this.nowMs();
  }

  /** Adjusts this clock to the cluster time that another node has just sent. */
  syncTo(primaryMs: number): void {
    this.#advance();
    const isOwnGuess = !this.#isKnown;
    // Just after the machine wakes from sleep, it may read an old heartbeat that waited in a socket. Do not
    // let such a heartbeat set the clock back, which would revive expired keys.
    const isWaking = this.#atMs < this.#wakingUntilMs;
    if (!isOwnGuess && isWaking && primaryMs < this.#ms) return;
    this.#isKnown = true;
    this.#aheadMs = Math.max(0, this.#ms - primaryMs);
    // If this node's clock is only a little ahead of the time in the heartbeat, the heartbeat may just be
    // late. So do not set the clock back. `#advance` runs it slower instead, until the gap has closed.
    if (!isOwnGuess && this.#aheadMs > 0 && this.#aheadMs < LATE_MS_MAX) return;
    this.#ms = primaryMs;
    this.#aheadMs = 0;
  }

  /** Moves cluster time forward to a timestamp from the log, if that is later. */
  advanceTo(ms: number): void {
    this.#advance();
    this.#ms = Math.max(this.#ms, ms);
  }

  #advance(): void {
    const { clock, leads } = this.#options;
    const atMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    const suspendedMs = this.#suspends.takeSuspendedMs(atMs, wallMs);
    if (suspendedMs > 0) {
      this.#ms += suspendedMs;
      this.#wakingUntilMs = atMs + LATE_MS_MAX;
    }
    const elapsedMs = atMs - this.#atMs;
    if (elapsedMs <= 0) return;
    this.#atMs = atMs;
    this.#ms += elapsedMs;
    if (leads()) {
      this.#isKnown = true;
      this.#aheadMs = 0;
      const missingMs = wallMs - this.#ms;
      // The wall clock has a resolution of one millisecond, so ignore smaller differences.
      if (Math.abs(missingMs) > 1) {
        this.#ms += Math.sign(missingMs) * Math.min(Math.abs(missingMs), PRIMARY_SHARE * elapsedMs);
      }
    } else if (this.#aheadMs > 0) {
      const givenBackMs = Math.min(this.#aheadMs, REPLICA_SHARE * elapsedMs);
      this.#aheadMs -= givenBackMs;
      this.#ms -= givenBackMs;
    }
  }
}
