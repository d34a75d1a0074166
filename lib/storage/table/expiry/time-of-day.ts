/**
 * Keeps the corrections by which a node translates cluster time (see protocol/clock-correction). The primary
 * makes them, and heartbeats carry them to the replicas, so all nodes show the same times.
 *
 * A primary can't tell by itself whether its clock or cluster time is wrong. So it makes a correction only if
 * most of the clocks that it knows agree with its own. Otherwise the time of day is *disputed*.
 */
import { ShiplogError } from '../../../base/errors.ts';
import { readableDuration } from '../../../base/readable-units.ts';
import type { Clock } from '../../../env/time/clock.ts';
import {
  CLOCK_TOLERANCE_MS,
  type ClockCorrections,
  toClusterTime,
  toTimeOfDay,
  withCorrection,
} from '../../../protocol/clock-correction.ts';

export interface TimeOfDayOptions {
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  readonly clusterMs: () => number;
  readonly leads: () => boolean;
  readonly corrections?: ClockCorrections | undefined;
}

export interface ClockDispute {
  readonly peerName: string;
  /** How far that peer's clock is ahead of the primary's. */
  readonly peerAheadMs: number;
  /** True if cluster time or a majority speaks against the primary's clock. */
  readonly isPrimarySuspect: boolean;
}

interface PeerClock {
  readonly name: string;
  readonly wallMs: number;
  /** The monotonic time at which the peer's clock showed `wallMs`. */
  readonly heardMs: number;
}

/** A running correction is renewed if it is off by this much, as after a time without a primary. */
const PRECISION_MS = 100;
/** The clock of a silent peer counts for this long. */
const PEER_CLOCK_AGE_MS_MAX = 10 * 60_000;
/** A smaller dispute refuses no write, because a deadline that is a little off does less harm. */
const DEADLINE_TOLERANCE_MS = 60_000;
/** The key of the node that has told this one the cluster time. It counts until a follower reports. */
const SOURCE = 'source';

export class TimeOfDay {
  readonly #options: TimeOfDayOptions;
  readonly #peers = new Map<string, PeerClock>();
  #corrections: ClockCorrections;
  #reportedAheadMs: number | undefined;

  constructor(options: TimeOfDayOptions) {
    this.#options = options;
    this.#corrections = options.corrections ?? [];
  }

  get corrections(): ClockCorrections {
    return this.#corrections;
  }

  /** How far this replica's clock was ahead of cluster time at the last heartbeat, if by a second or more. */
  get reportedAheadMs(): number | undefined {
    return this.#reportedAheadMs;
  }

  /** How far this machine's clock is ahead of the time of day that the cluster shows to clients. */
  get machineAheadMs(): number {
    const { clock, clusterMs } = this.#options;
    return clock.wallMs() - toTimeOfDay(this.#corrections, clusterMs());
  }

  /** Returns a stored deadline as a time of day. */
  shownDeadline(expiresAtMs: number | null): number | null {
    if (expiresAtMs === null || this.#corrections.length === 0) return expiresAtMs;
    return toTimeOfDay(this.#corrections, expiresAtMs);
  }

  /**
   * Returns a function that turns the deadlines of one request into cluster time. That function throws
   * `bad-request` for a deadline that a dispute makes ambiguous.
   */
  deadlineTranslator(): (wallMs: number) => number {
    const dispute = this.review();
    const nowMs = this.#options.clock.wallMs();
    return (wallMs) => {
      if (dispute !== undefined && Math.abs(dispute.peerAheadMs) >= DEADLINE_TOLERANCE_MS) {
        const isOverOnlyHere = wallMs <= nowMs && wallMs > nowMs + dispute.peerAheadMs;
        if (dispute.isPrimarySuspect || isOverOnlyHere) throw disputedTime('expires', dispute, 'a ttl');
      }
      return this.#corrections.length === 0 ? wallMs : toClusterTime(this.#corrections, wallMs);
    };
  }

  /** Takes on the corrections of a cluster that this node has just restored. */
  inherit(corrections: ClockCorrections): void {
    this.#corrections = corrections;
  }

  /** Is called when another node has told this one the cluster time. */
  follow(corrections = this.#corrections): void {
    const { clock, clusterMs } = this.#options;
    const nowMs = clusterMs();
    const aheadMs = clock.wallMs() - nowMs;
    this.#corrections = corrections;
    this.#reportedAheadMs = Math.abs(aheadMs) < 1_000 ? undefined : aheadMs;
    this.#peers.clear();
    const wallMs = toTimeOfDay(corrections, nowMs);
    this.#peers.set(SOURCE, { name: 'another node', wallMs, heardMs: clock.monotonicMs() });
  }

  /** Notes how far a follower's clock is ahead of cluster time. */
  noteFollower(nodeId: string, name: string, aheadMs: number): void {
    const { clock, clusterMs, leads } = this.#options;
    if (!leads()) return;
    this.#peers.delete(SOURCE);
    this.#peers.set(nodeId, { name, wallMs: clusterMs() + aheadMs, heardMs: clock.monotonicMs() });
  }

  /** Is called after a suspend, which the monotonic clock has not counted. */
  forgetPeers(): void {
    this.#peers.clear();
  }

  /** Makes a correction if this node is the primary and one is due. Returns the dispute that prevents it. */
  review(): ClockDispute | undefined {
    const { clock, clusterMs, leads } = this.#options;
    if (!leads()) return undefined;
    const nowMs = clusterMs();
    const wallMs = clock.wallMs();
    const shownMs = toTimeOfDay(this.#corrections, nowMs);
    const errorMs = Math.abs(wallMs - shownMs);
    const dispute = this.#dispute(wallMs, errorMs);
    if (dispute?.isPrimarySuspect === true) return dispute;
    const last = this.#corrections.at(-1);
    const toleranceMs = shownMs === nowMs ? CLOCK_TOLERANCE_MS : PRECISION_MS;
    if (errorMs >= toleranceMs || nowMs < (last?.fromMs ?? 0)) {
      const next = { number: (last?.number ?? 0) + 1, fromMs: nowMs, aheadMs: nowMs - wallMs };
      this.#corrections = withCorrection(this.#corrections, next);
    }
    return dispute;
  }

  #dispute(wallMs: number, errorMs: number): ClockDispute | undefined {
    const monotonicMs = this.#options.clock.monotonicMs();
    const dissenters: Omit<ClockDispute, 'isPrimarySuspect'>[] = [];
    for (const [nodeId, peer] of this.#peers) {
      const ageMs = monotonicMs - peer.heardMs;
      const peerAheadMs = Math.round(peer.wallMs + ageMs - wallMs);
      if (ageMs > PEER_CLOCK_AGE_MS_MAX) this.#peers.delete(nodeId);
      else if (Math.abs(peerAheadMs) >= CLOCK_TOLERANCE_MS) {
        dissenters.push({ peerName: peer.name, peerAheadMs });
      }
    }
    const half = (this.#peers.size + 1) / 2;
    if (dissenters.length < half) return undefined;
    return { ...dissenters[0]!, isPrimarySuspect: dissenters.length > half || errorMs >= CLOCK_TOLERANCE_MS };
  }
}

export function disputedTime(name: string, dispute: ClockDispute, alternative: string): ShiplogError {
  return new ShiplogError(
    'bad-request',
    `"${name}" is an ambiguous time: ${describeDispute(dispute)}; set the wrong clock, or give ${alternative}`,
  );
}

export function describeDispute({ peerName, peerAheadMs }: ClockDispute): string {
  return `the clock of ${peerName} is ${describeLead(peerAheadMs)} the primary's`;
}

/** Returns words such as "2 h ahead of". */
export function describeLead(aheadMs: number): string {
  return `${readableDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'}`;
}
