/**
 * Notices that this node's disk hangs, is slow or is full, or that the table is locked or needs a new copy. It
 * takes samples, so the write path pays nothing.
 *
 * A commit may also stall because SQLite is busy, and load is not a fault. So a stalled commit only starts a
 * probe, which is a small write to a file of its own, and the probe decides. Time is counted in samples, so
 * that a stall of the process is not held against the disk.
 */
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import { Component } from '../component.ts';
import { type HealthFault, LOW_SPACE_BYTES, SLOW_SHARE_MIN } from '../record/fitness.ts';
import type { FailoverState } from './failover-state.ts';

const SLOW_WINDOW_SAMPLES = 10_000 / TICK_MS;
const FREE_SPACE_INTERVAL_MS = 2_000;
/** A refusal makes the node remove old log, so the disk counts as full only after this time. */
const FULL_AFTER_MS = 2_500;
/** While the disk has little room, a refusal counts for this long although smaller writes succeed. */
const REFUSAL_WITH_LOW_SPACE_MS = 30_000;

export class DiskWatch extends Component<FailoverState> {
  readonly #failure = new LogOnce(this.shared.logger, 'the disk could not be tested');
  /** The time that the samples so far stand for. All other times in this class are on this scale. */
  #nowMs = 0;
  /** The commit that is under way, with the times at which it and its append were first seen. */
  #commit: { readonly count: number; readonly seenMs: number; writingMs?: number } | undefined;
  /** When the probe that is under way began. */
  #probeMs: number | undefined;
  /** Says for each recent sample whether a probe was overdue. */
  readonly #overdue: boolean[] = [];
  #refusalCount = 0;
  /** The recent writes that were refused for want of space, with the end of the log at the last one. */
  #refusals: { readonly firstMs: number; readonly lastMs: number; readonly endLsn: number } | undefined;
  #freeBytes: number | null = null;
  #freeSpaceDueMs = 0;

  get fault(): HealthFault | undefined {
    if (this.isHung) return 'disk-hung';
    if (this.#isFull) return 'disk-full';
    if (this.shared.generation.engine?.tableHealth.needsCopy === true) return 'table-damaged';
    if (this.shared.generation.engine?.isLockedOut === true) return 'table-locked';
    return this.slowShare >= SLOW_SHARE_MIN ? 'disk-slow' : undefined;
  }

  get isHung(): boolean {
    if (this.#commit === undefined) return false;
    const probedMs = Math.min(this.#sinceMs(this.#commit.seenMs), this.#sinceMs(this.#probeMs));
    const waitedMs = Math.max(this.#sinceMs(this.#commit.writingMs), probedMs);
    return waitedMs >= (this.shared.node.failoverAfterMs ?? LIMITS.failoverAfterMs);
  }

  get slowShare(): number {
    return this.#overdue.filter(Boolean).length / SLOW_WINDOW_SAMPLES;
  }

  get freeBytes(): number | null {
    return this.#freeBytes;
  }

  /** Call this once a tick. */
  sample(): void {
    this.#nowMs += TICK_MS;
    const isStalled = this.#sampleCommit();
    // After a slow probe the next one follows at once, so that rare writes reveal a slow disk too.
    const wasOverdue = this.#overdue.at(-1) === true;
    this.#overdue.push(this.#probeMs !== undefined);
    if (this.#overdue.length > SLOW_WINDOW_SAMPLES) this.#overdue.shift();
    if ((isStalled || wasOverdue) && this.#probeMs === undefined) void this.#probe();
    if (this.#nowMs >= this.#freeSpaceDueMs) void this.#measureFreeSpace();
    this.#sampleRefusals();
  }

  /** Returns true if the commit that was under way at the last sample has still not finished. */
  #sampleCommit(): boolean {
    const { engine, hasPendingWrites } = this.shared.generation;
    const previous = this.#commit;
    if (engine === undefined || !hasPendingWrites) {
      this.#commit = undefined;
      return false;
    }
    const { writtenCount, isWriting } = engine.committer;
    this.#commit = previous?.count === writtenCount ? previous : { count: writtenCount, seenMs: this.#nowMs };
    if (isWriting) this.#commit.writingMs ??= this.#nowMs;
    return this.#commit === previous;
  }

  #sampleRefusals(): void {
    const { engine } = this.shared.generation;
    const count = engine?.diskFullCount ?? 0;
    const endLsn = engine?.wal.end.lsn ?? 0;
    const refusals = this.#refusals;
    if (count > this.#refusalCount) {
      if (refusals === undefined) this.#freeBytes = null;
      this.#refusals = { firstMs: refusals?.firstMs ?? this.#nowMs, lastMs: this.#nowMs, endLsn };
    } else if (refusals !== undefined && endLsn !== refusals.endLsn) {
      const isOver = !this.isSpaceLow || this.#sinceMs(refusals.lastMs) > REFUSAL_WITH_LOW_SPACE_MS;
      if (isOver) this.#refusals = undefined;
    }
    this.#refusalCount = count;
  }

  get #isFull(): boolean {
    if (this.#refusals === undefined) return false;
    const { firstMs, lastMs } = this.#refusals;
    if (this.isSpaceLow) return this.#sinceMs(firstMs) >= FULL_AFTER_MS;
    // A quota leaves the free space high, so only a fresh refusal shows that the trouble lasts.
    return lastMs - firstMs >= FULL_AFTER_MS && this.#sinceMs(lastMs) < FULL_AFTER_MS;
  }

  get isSpaceLow(): boolean {
    return (this.#freeBytes ?? 0) < LOW_SPACE_BYTES;
  }

  async #probe(): Promise<void> {
    this.#probeMs = this.#nowMs;
    await this.shared.writeProbe.write().catch((error: unknown) => this.#failure.note(error));
    this.#probeMs = undefined;
  }

  async #measureFreeSpace(): Promise<void> {
    const { environment, directory } = this.shared;
    this.#freeSpaceDueMs = Number.POSITIVE_INFINITY;
    try {
      this.#freeBytes = await environment.disk.freeBytes(directory.path);
    } catch (error) {
      this.#freeBytes = null;
      this.#failure.note(error);
    }
    this.#freeSpaceDueMs = this.#nowMs + FREE_SPACE_INTERVAL_MS;
  }

  #sinceMs(timeMs: number | undefined): number {
    return timeMs === undefined ? 0 : this.#nowMs - timeMs;
  }
}
