/**
 * Remembers the followers that this node has refused because they can't read its log.
 *
 * Up to 1.1, a joining node states its write level only when it asks for the log after its snapshot. It then
 * finishes the download, can't open the file, and begins again at once. So after such a download, this node refuses
 * snapshots to nodes that state no level, for a pause that doubles each time.
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { FollowerIdentity } from '../membership/follower.ts';

/** A refused follower of any release asks again within 5 s. After this much silence, it counts as stopped. */
const KEPT_MS = 60_000;
const PAUSE_MS_MIN = 60_000;
/** The pause also delays a node of 1.1 that could join, because its request looks the same. */
const PAUSE_MS_MAX = 10 * 60_000;

interface FutileDownload {
  readonly follower: FollowerIdentity;
  /** The pause begins with the next request, because the download may take longer than the pause. */
  pauseEndMs: number | undefined;
}

export class OutdatedFollowers {
  readonly #clock: Clock;
  /** The last refusal of each node id, oldest first. */
  readonly #refusals = new Map<string, { readonly name: string; readonly atMs: number }>();
  /** The LSN of the last snapshot that went to a node without a stated level. */
  #snapshotLsn: number | undefined;
  #futile: FutileDownload | undefined;
  #pauseMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get names(): readonly string[] {
    const sinceMs = this.#clock.monotonicMs() - KEPT_MS;
    return [...this.#refusals.values()].filter(({ atMs }) => atMs > sinceMs).map(({ name }) => name);
  }

  /** @param afterLsn where the follower wanted the log to begin. */
  add(follower: FollowerIdentity, afterLsn?: number): void {
    const atMs = this.#clock.monotonicMs();
    this.#refusals.delete(follower.nodeId);
    // A peer can invent any number of node ids.
    if (this.#refusals.size >= LIMITS.membersMax) this.forget(this.#refusals.keys().next().value!);
    this.#refusals.set(follower.nodeId, { name: follower.name, atMs });
    if (afterLsn !== undefined && afterLsn === this.#snapshotLsn) {
      this.#futile = { follower, pauseEndMs: undefined };
    }
  }

  forget(nodeId: string): void {
    this.#refusals.delete(nodeId);
    if (this.#futile?.follower.nodeId !== nodeId) return;
    this.#futile = undefined;
    this.#pauseMs = 0;
  }

  /** Notes that a joining node without a stated level gets the snapshot at `lsn`. */
  noteSnapshot(lsn: number): void {
    this.#snapshotLsn = lsn;
  }

  /**
   * Call this when a joining node without a stated level asks for a snapshot. During a pause, it returns the follower
   * that has caused it, which is probably the one that asks.
   */
  pausedFollower(): FollowerIdentity | undefined {
    const futile = this.#futile;
    if (futile === undefined) return undefined;
    const nowMs = this.#clock.monotonicMs();
    if (futile.pauseEndMs === undefined) {
      this.#snapshotLsn = undefined;
      this.#pauseMs = Math.min(Math.max(2 * this.#pauseMs, PAUSE_MS_MIN), PAUSE_MS_MAX);
      futile.pauseEndMs = nowMs + this.#pauseMs;
    }
    return nowMs < futile.pauseEndMs ? futile.follower : undefined;
  }
}
