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
  /** The lowest LSN that a known follower has confirmed or a reader has reached; null if there is neither. */
  readonly neededAfterLsn: number | null;
  /**
   * The lowest LSN that an open reader of the log has reached, or null if there is no reader. If the segments
   * after this LSN are removed, that reader must restart from a snapshot.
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
 * Returns how many segments, counted from the oldest, may be removed. Every node keeps a minimum window of
 * bytes and time. Older segments stay only while a follower needs them, the maximum size and age are not
 * exceeded, and the disk has enough free space. A lagging replica therefore can not fill the disk.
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
