/**
 * Decides how long a holder without a lease stays in the leader record. Keeping it is always safe, because
 * writes wait for every holder. Dropping it may leave no node that can take over.
 *
 * So the primary spares a holder until it has had a whole lease of the primary's running time to renew. After
 * that, the grace ends as soon as something waits for the holder, or with `failoverAfterMs`.
 */
import type { Clock, Timer } from '../../env/time/clock.ts';
import { setPauseTimer } from '../../env/time/ticks.ts';
import type { HolderFence } from './holder-fence.ts';
import { type OwnStalls, SAMPLE_INTERVAL_MS } from './own-stalls.ts';

/** If only their link is cut, the primary drops a holder this long before that holder would take over. */
const HEAD_START_MS = 250;
/**
 * An idle primary whose holders all renew their leases reviews them at this interval. A stall that fits between
 * two reviews is too short to cost a lease.
 */
const IDLE_INTERVAL_MS = 250;
/** The primary counts as idle if no write and no fresh read has waited for this long. */
const IDLE_AFTER_MS = 2_000;

export interface HolderGraceOptions {
  readonly clock: Clock;
  readonly stalls: OwnStalls;
  readonly failoverAfterMs: number;
  /** Returns the fence while a leader record binds this node. */
  readonly fence: () => HolderFence | undefined;
  /** Returns true if a write or a fresh read can't go on while this silent holder is in the leader record. */
  readonly isWaitedFor: (nodeId: string) => boolean;
  readonly onUnmuted: () => void;
}

export class HolderGrace {
  readonly #options: HolderGraceOptions;
  readonly #graces = new Map<string, { sinceMs: number; readonly leaseMs: number }>();
  #timer: Timer | undefined;
  #isClosed = false;
  #idleFromMs = 0;

  constructor(options: HolderGraceOptions) {
    this.#options = options;
  }

  /** Begins a replica's grace anew. `leaseMs` is 0 if the replica has given its lease up. */
  renew(nodeId: string, leaseMs: number): void {
    this.#graces.set(nodeId, { sinceMs: this.#options.clock.monotonicMs(), leaseMs });
  }

  end(nodeId: string): void {
    this.#graces.delete(nodeId);
  }

  covers(nodeId: string): boolean {
    this.#review();
    return this.#graces.has(nodeId);
  }

  /** Makes sure that the graces are reviewed regularly, for as long as a leader record binds this node. */
  watch(): void {
    const { clock, stalls, fence } = this.#options;
    if (this.#timer !== undefined) return;
    if (this.#isClosed || fence() === undefined) return stalls.pause();
    // A stall shows only between two samples, so the first interval needs one at its start.
    stalls.sample(stalls.wasMuted);
    stalls.intervalMs = this.#isIdle ? IDLE_INTERVAL_MS : SAMPLE_INTERVAL_MS;
    this.#timer = setPauseTimer(clock, stalls.intervalMs, () => this.#reviewAndWatch());
  }

  /** Call this when a write or a fresh read begins to wait for the holders. */
  noteWaiter(): void {
    const { clock, stalls } = this.#options;
    this.#idleFromMs = clock.monotonicMs() + IDLE_AFTER_MS;
    if (this.#timer !== undefined && stalls.intervalMs === IDLE_INTERVAL_MS) this.#reviewAndWatch();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  get #isIdle(): boolean {
    const { clock, stalls } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#idleFromMs || stalls.wasMuted) return false;
    return [...this.#graces.values()].every(
      ({ sinceMs, leaseMs }) => leaseMs > 0 && nowMs - sinceMs < IDLE_INTERVAL_MS,
    );
  }

  #reviewAndWatch(): void {
    this.#timer?.cancel();
    this.#review();
    this.#timer = undefined;
    this.watch();
  }

  #review(): void {
    const { clock, stalls, failoverAfterMs, isWaitedFor, onUnmuted } = this.#options;
    const fence = this.#options.fence();
    if (fence === undefined) return;
    const { wasMuted } = stalls;
    stalls.sample(fence.isMuted);
    if (fence.isMuted) return;
    if (wasMuted) {
      for (const grace of this.#graces.values()) grace.sinceMs = clock.monotonicMs();
      onUnmuted();
    }
    for (const [nodeId, { sinceMs, leaseMs }] of this.#graces) {
      const silentMs = stalls.runningMsSince(sinceMs);
      if (silentMs < leaseMs) continue;
      // Without the arbiter the holder stays in any case, and a grace would only delay the report of that.
      if (fence.isFixed || silentMs >= failoverAfterMs - HEAD_START_MS || isWaitedFor(nodeId)) {
        this.end(nodeId);
        fence.leaseEnds.fire();
      }
    }
  }
}
