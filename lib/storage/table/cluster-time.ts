/**
 * The clock by which keys expire, shared by all nodes. The primary's wall clock sets it. A replica takes it
 * from heartbeats, and advances it by its own monotonic clock in between. It never goes back, also across a
 * failover.
 *
 * If the primary's wall clock is adjusted, or a new primary has a different time, cluster time slews towards
 * it by 1 % of the elapsed time. Keys then live 1 % longer or shorter for a while, and never expire all at
 * once.
 *
 * Time during which the machine was suspended has really elapsed, so it counts in full and at once.
 */
import { type SuspendClock, SuspendDetector } from '../../env/time/suspend-detector.ts';

export interface ClusterTimeOptions {
  readonly clock: SuspendClock;
  /** Returns true while this node is the primary. */
  readonly leads: () => boolean;
  /** How far this node's wall clock was ahead of cluster time when the node last ran. Default: 0. */
  readonly clockAheadMs?: number | undefined;
}

/** The primary corrects cluster time towards its own wall clock by at most this share of the elapsed time. */
const PRIMARY_SHARE = 0.01;
/**
 * A replica whose cluster time is ahead of the primary's runs slower by this share of the elapsed time. The
 * value must exceed `PRIMARY_SHARE`, or the replica could not converge on a primary that is slowing down too.
 */
const REPLICA_SHARE = 0.05;
/**
 * A replica that is this far ahead of the time in a heartbeat jumps back instead of slowing down. No
 * heartbeat arrives this late, because a replication stream is dropped after a shorter silence. So the
 * replica's time was wrong, for instance because it was the primary of a partitioned minority.
 */
const LATE_MS_MAX = 15_000;

export class ClusterTime {
  readonly #options: ClusterTimeOptions;
  readonly #suspends: SuspendDetector;
  #ms: number;
  /** The monotonic time at which `#ms` was last updated. */
  #atMs: number;
  /** How far this replica still is ahead of the time in the primary's last heartbeat. */
  #aheadMs = 0;
  /** False until this node has received a primary's time or has become the primary. */
  #isKnown = false;
  /**
   * After the machine resumes from a suspend, stale heartbeats may still arrive until this monotonic time.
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
    // Shortly after the machine resumes from a suspend, ignore heartbeats with an earlier time. They may have
    // waited in a socket, and going back to their time would revive expired keys.
    const isWaking = this.#atMs < this.#wakingUntilMs;
    if (!isOwnGuess && isWaking && primaryMs < this.#ms) return;
    this.#isKnown = true;
    this.#aheadMs = Math.max(0, this.#ms - primaryMs);
    // If this node is slightly ahead, the heartbeat may only have been delayed. Keep the current time, and
    // let `#advance` run the clock slower. A delay can't explain a gap of `LATE_MS_MAX` or more, so in that
    // case the time jumps back.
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
