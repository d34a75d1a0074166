/**
 * Chooses the node for each read, as the option `readFrom` says.
 *
 * A read never finds out whether a node is back, because it would wait for one that is not. Probes do that in the
 * background. Reads start them, so an idle client sends nothing, and has no timer that keeps its program alive.
 */
import type { Timers } from '../time/timers.ts';

export const READ_FROM = ['first', 'nearest', 'all'] as const;
export type ReadFrom = (typeof READ_FROM)[number];

/** Resolves with true if the node answers a read at this level in time, and vouches for a current one. Never rejects. */
export type Probe = (url: string, level: 'current' | 'any', min: string | undefined) => Promise<boolean>;

interface NodeHealth {
  readonly url: string;
  /** When the node became healthy. This is undefined before its first probe, and after a failure. */
  healthySinceMs?: number | undefined;
  /** When the node passed the first of an unbroken series of probes. */
  passingSinceMs?: number | undefined;
  /** The node has to pass its probes for this long to become healthy. */
  probationMs: number;
  failedMs: number;
  probedMs: number;
  /** The latest round trips. The shortest counts, because noise only adds time. */
  roundTripsMs: readonly number[];
}

const PROBE_INTERVAL_MS = 1_000;
const HEALTHY_PROBE_INTERVAL_MS = 3_000;
/** The probation doubles, up to its maximum, each time a node fails within `RELAPSE_MS` of its return. */
const PROBATION_MS_MIN = 2_000;
const PROBATION_MS_MAX = 60_000;
const RELAPSE_MS = 10_000;
const ROUND_TRIPS_KEPT = 4;
/** Reads move to a nearer node only if it saves this share of a round trip, and this much time on top. */
const NEARER_SHARE = 0.2;
const NEARER_MS = 2;
const PIN_MS = 60_000;

export class ReadRouter {
  readonly #nodes: readonly NodeHealth[];
  readonly #readFrom: ReadFrom;
  readonly #timers: Timers;
  readonly #probe: Probe;
  /** The node of the latest read. While no node is known to be healthy, reads stay here until one fails. */
  #url: string;
  #pinnedUntilMs = -Infinity;
  #readCount = 0;

  constructor(urls: readonly string[], readFrom: ReadFrom, timers: Timers, probe: Probe) {
    const never = { failedMs: -Infinity, probedMs: -Infinity };
    this.#nodes = urls.map((url) => ({ url, ...never, probationMs: 0, roundTripsMs: [] }));
    this.#readFrom = urls.length === 1 ? 'first' : readFrom;
    this.#timers = timers;
    this.#probe = probe;
    this.#url = urls[0]!;
  }

  /** Returns the URL for a read. @param min the position that the read asks for, which a healthy node has. */
  next(min: string | undefined): string {
    if (this.#readFrom === 'first' && this.#url === this.#nodes[0]!.url) return this.#url;
    const nowMs = this.#timers.monotonicMs();
    if (nowMs < this.#pinnedUntilMs) return this.#url;
    const candidates = this.#candidates();
    for (const node of candidates) {
      const intervalMs = isHealthy(node) ? HEALTHY_PROBE_INTERVAL_MS : PROBE_INTERVAL_MS;
      if (nowMs - node.probedMs >= intervalMs) void this.#check(node, min);
    }
    const healthy = candidates.filter(isHealthy);
    if (healthy.length > 0) this.#url = this.#choose(healthy).url;
    return this.#url;
  }

  /**
   * Takes reads away from a node until it has passed its probation.
   * @param successor gets the reads if no node is known to be healthy.
   */
  leave(url: string, successor: string): void {
    const node = this.#nodes.find((each) => each.url === url);
    if (node !== undefined) {
      this.#noteFailure(node);
      // The failure is as good as a probe, so the next one can wait.
      node.probedMs = node.failedMs;
    }
    if (url !== this.#url) return;
    this.#moveTo(successor);
    this.#pinnedUntilMs = -Infinity;
  }

  /** Sends reads to `url` for the next minute, unless the program has chosen another `readFrom` than `first`. */
  pin(url: string): void {
    if (this.#readFrom !== 'first') return;
    this.#moveTo(url);
    this.#pinnedUntilMs = this.#timers.monotonicMs() + PIN_MS;
  }

  #moveTo(url: string): void {
    this.#url = url;
    if (this.#readFrom !== 'first') return;
    // Not all nodes were probed while reads went elsewhere, so what is known of them may be out of date.
    for (const node of this.#nodes) node.healthySinceMs = node.passingSinceMs = undefined;
  }

  /** With `first`, only the nodes before the current one are of interest. A primary may be none of the URLs. */
  #candidates(): readonly NodeHealth[] {
    const index = this.#readFrom === 'first' ? this.#nodes.findIndex(({ url }) => url === this.#url) : -1;
    return index < 0 ? this.#nodes : this.#nodes.slice(0, index);
  }

  #choose(healthy: readonly NodeHealth[]): NodeHealth {
    if (this.#readFrom === 'first') return healthy[0]!;
    if (this.#readFrom === 'all') return healthy[this.#readCount++ % healthy.length]!;
    const nearest = healthy.reduce((one, other) => (distanceMs(other) < distanceMs(one) ? other : one));
    const current = healthy.find(({ url }) => url === this.#url);
    if (current === undefined) return nearest;
    return distanceMs(nearest) < (1 - NEARER_SHARE) * distanceMs(current) - NEARER_MS ? nearest : current;
  }

  async #check(node: NodeHealth, min: string | undefined): Promise<void> {
    const startMs = (node.probedMs = this.#timers.monotonicMs());
    // A replica that is cut off fails a current read, and one that keeps up passes it, also at the end of a chain.
    if (!(await this.#probe(node.url, 'current', min))) return this.#noteFailure(node);
    if (this.#readFrom === 'nearest') {
      // The first probe's time may include a handshake, and the node's own trip to the primary.
      const sentMs = this.#timers.monotonicMs();
      if (!(await this.#probe(node.url, 'any', undefined))) return this.#noteFailure(node);
      const roundTripMs = this.#timers.monotonicMs() - sentMs;
      node.roundTripsMs = [...node.roundTripsMs, roundTripMs].slice(-ROUND_TRIPS_KEPT);
    }
    if (node.failedMs > startMs) return;
    node.passingSinceMs ??= startMs;
    if (startMs - node.passingSinceMs >= node.probationMs) node.healthySinceMs ??= startMs;
  }

  #noteFailure(node: NodeHealth): void {
    const nowMs = (node.failedMs = this.#timers.monotonicMs());
    if (node.healthySinceMs !== undefined) {
      node.probationMs = nowMs - node.healthySinceMs < RELAPSE_MS ? 2 * node.probationMs : 0;
    }
    node.probationMs = Math.min(Math.max(node.probationMs, PROBATION_MS_MIN), PROBATION_MS_MAX);
    node.healthySinceMs = node.passingSinceMs = undefined;
    node.roundTripsMs = [];
  }
}

function isHealthy({ healthySinceMs }: NodeHealth): boolean {
  return healthySinceMs !== undefined;
}

function distanceMs({ roundTripsMs }: NodeHealth): number {
  return Math.min(...roundTripsMs);
}
