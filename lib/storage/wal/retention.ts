/**
 * Decides which log segments may be removed. This module does no I/O: the caller removes them, oldest first.
 */
import { LIMITS } from '../../base/limits.ts';

export interface RetainedSegment {
  /** The LSN of the segment's last operation. */
  readonly lastLsn: number;
  readonly sizeBytes: number;
  /** The time at which this segment was closed and the next one created, on the same clock as `nowMs`. */
  readonly endedMs: number;
}

export interface RetentionRules {
  readonly bytesMin: number;
  readonly msMin: number;
  readonly bytesMax: number;
  readonly msMax: number;
}

/** How far back followers and open readers still need the log. They need everything after these LSNs. */
export interface LogNeeds {
  /**
   * Followers or open readers still need the log after this LSN. It is the position of the one that is
   * furthest behind, or null if there are none.
   */
  readonly neededAfterLsn: number | null;
  /**
   * The position of the open reader that is furthest behind, or null if there is no reader. If a segment that
   * it has yet to read is removed, the reader must restart from a snapshot.
   */
  readonly readAfterLsn: number | null;
}

export interface RetentionState extends LogNeeds {
  /** All segments except the active one, oldest first. */
  readonly closedSegments: readonly RetainedSegment[];
  readonly activeBytes: number;
  /** The LSN up to which SQLite is durable. A segment that reaches above this LSN is never removed. */
  readonly checkpointedLsn: number;
  /** The free space on the log's disk. */
  readonly freeBytes: number;
  readonly nowMs: number;
}

/**
 * Returns how many of the oldest segments may be removed.
 *
 * A segment is kept while it is recent (`bytesMin`, `msMin`), or while a follower needs it. But a lagging
 * follower must not fill the disk, so such a segment is still removed if:
 * - the newer segments hold `bytesMax`, or
 * - they hold `bytesMin`, and the segment is older than `msMax` or the disk is low on space.
 *
 * A segment is never removed before SQLite has checkpointed all its operations.
 */
export function planRetention(state: RetentionState, rules: RetentionRules): number {
  let newerBytes =
    state.activeBytes + state.closedSegments.reduce((sum, segment) => sum + segment.sizeBytes, 0);
  let freeBytes = state.freeBytes;
  let removable = 0;
  for (const segment of state.closedSegments) {
    newerBytes -= segment.sizeBytes;
    if (segment.lastLsn > state.checkpointedLsn) break;
    const ageMs = state.nowMs - segment.endedMs;
    const isInWindow = newerBytes < rules.bytesMin || ageMs < rules.msMin;
    const isNeeded = state.neededAfterLsn !== null && segment.lastLsn > state.neededAfterLsn;
    const isRead = state.readAfterLsn !== null && segment.lastLsn > state.readAfterLsn;
    const isLowOnSpace = freeBytes < (isRead ? LIMITS.diskFreeBytesForReaders : LIMITS.diskFreeBytesMin);
    const isBeyondCaps =
      newerBytes >= rules.bytesMax || (newerBytes >= rules.bytesMin && (ageMs > rules.msMax || isLowOnSpace));
    if ((isInWindow || isNeeded) && !isBeyondCaps) break;
    removable += 1;
    freeBytes += segment.sizeBytes;
  }
  return removable;
}
