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
import { type SuspendClock, SuspendDetector } from '../../../env/time/suspend-detector.ts';
import { CORRECTION_RATE, type ClockCorrections } from '../../../protocol/clock-correction.ts';
import { TimeOfDay } from './time-of-day.ts';

export interface ClusterTimeOptions {
  readonly clock: SuspendClock;
  /** Returns true while this node is the primary. */
  readonly leads: () => boolean;
  /** How far this machine's clock was ahead of cluster time when the node last ran. Default: 0. */
  readonly clockAheadMs?: number | undefined;
  /** The corrections that the node knew when it last ran. */
  readonly corrections?: ClockCorrections | undefined;
}

/**
 * A replica that is ahead of the primary runs this much slower until the gap has closed. The rate must exceed
 * `CORRECTION_RATE`, because the primary may be slowing its own clock by that much.
 */
const REPLICA_SHARE = 0.05;
/**
 * A replica that is this far ahead of a heartbeat sets its clock back at once. No heartbeat is delayed this
 * long, because the connection would time out first. So the clock must be wrong, as on a former primary that
 * was cut off.
 */
const LATE_MS_MAX = 15_000;

export class ClusterTime {
  readonly ofDay: TimeOfDay;
  readonly #options: ClusterTimeOptions;
  readonly #suspends: SuspendDetector;
  #ms: number;
  /** The monotonic time at which `#ms` was last updated. */
  #atMs: number;
  /** How far this replica's clock is ahead of the primary's. It shrinks between heartbeats. */
  #aheadMs = 0;
  /** Where the time comes from. A node that has led counts as having it from the primary. */
  #source: 'own-clock' | 'peer' | 'primary' = 'own-clock';
  /**
   * After a suspend, old heartbeats may still wait in a socket. Until this monotonic time, none may set the
   * clock back, which would revive expired keys.
   */
  #wakingUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: ClusterTimeOptions) {
    this.#options = options;
    this.#ms = options.clock.wallMs() - (options.clockAheadMs ?? 0);
    this.#atMs = options.clock.monotonicMs();
    this.#suspends = new SuspendDetector(options.clock);
    this.ofDay = new TimeOfDay({ ...options, clusterMs: () => this.nowMs() });
  }

  /** Returns cluster time in whole milliseconds since 1970. */
  nowMs(): number {
    this.#advance();
    return Math.floor(this.#ms);
  }

  /**
   * False while this node only guesses the time from its own clock: it has neither heard it nor been the
   * primary.
   */
  get isKnown(): boolean {
    return this.#source !== 'own-clock';
  }

  /** How far this node's wall clock is ahead of cluster time. */
  get clockAheadMs(): number {
    return this.#options.clock.wallMs() - this.nowMs();
  }

  /**
   * Checks this node's guess against the time in a peer's reply, unless it knows better. The machine's clock may
   * have been changed while the node was down.
   *
   * The reply may be as old as the whole request, so a guess within that span stays. Otherwise a restarted primary
   * would fall behind the replicas that have its time already, and they would hide keys too early.
   */
  notePeer(peerMs: number, roundTripMs: number): void {
    this.#advance();
    if (this.isKnown) return;
    this.#source = 'peer';
    if (this.#ms < peerMs || this.#ms > peerMs + roundTripMs) this.#ms = peerMs;
    this.ofDay.follow();
  }

  /** Adjusts this clock to the time in a heartbeat that has just arrived. */
  syncTo(primaryMs: number): void {
    this.#advance();
    const isOwnGuess = this.#source !== 'primary';
    const isWaking = this.#atMs < this.#wakingUntilMs;
    if (!isOwnGuess && isWaking && primaryMs < this.#ms) return;
    this.#source = 'primary';
    this.#aheadMs = Math.max(0, this.#ms - primaryMs);
    // The heartbeat may just be late, so `#advance` slows the clock down instead.
    if (!isOwnGuess && this.#aheadMs > 0 && this.#aheadMs < LATE_MS_MAX) return;
    this.#ms = primaryMs;
    this.#aheadMs = 0;
  }

  /** Takes on the time of a cluster that this node has just restored. Call it before the table opens. */
  inherit(clockAheadMs = 0, corrections: ClockCorrections = []): void {
    this.#advance();
    this.#ms = this.#options.clock.wallMs() - clockAheadMs;
    this.ofDay.inherit(corrections);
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
      this.ofDay.forgetPeers();
      this.#wakingUntilMs = atMs + LATE_MS_MAX;
    }
    const elapsedMs = atMs - this.#atMs;
    if (elapsedMs <= 0) return;
    this.#atMs = atMs;
    this.#ms += elapsedMs;
    if (leads()) {
      this.#source = 'primary';
      this.#aheadMs = 0;
      const missingMs = wallMs - this.#ms;
      // The wall clock has a resolution of one millisecond, so ignore smaller differences.
      if (Math.abs(missingMs) > 1) {
        this.#ms += Math.sign(missingMs) * Math.min(Math.abs(missingMs), CORRECTION_RATE * elapsedMs);
      }
    } else if (this.#aheadMs > 0) {
      const givenBackMs = Math.min(this.#aheadMs, REPLICA_SHARE * elapsedMs);
      this.#aheadMs -= givenBackMs;
      this.#ms -= givenBackMs;
    }
  }
}
