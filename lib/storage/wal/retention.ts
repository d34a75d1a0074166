/** Decides which log segments may be removed. The caller removes them, oldest first. */
import { LIMITS } from '../../base/limits.ts';

export interface RetainedSegment {
  readonly lastLsn: number;
  readonly sizeBytes: number;
  /** When this segment was closed, on the clock of `RetentionState.nowMs`. */
  readonly endedMs: number;
}

export interface RetentionRules {
  readonly bytesMin: number;
  readonly msMin: number;
  readonly bytesMax: number;
  readonly msMax: number;
}

/** The parts of the log that followers and open readers still need. */
export interface LogNeeds {
  /** The LSN that the slowest follower or open reader has reached, or null if there is none. */
  readonly neededAfterLsn: number | null;
  /**
   * The LSN that the slowest open reader has reached, or null if there is none. If it loses the log after
   * that, it must restart from a snapshot.
   */
  readonly readAfterLsn: number | null;
}

export interface RetentionState extends LogNeeds {
  /** All segments except the active one, oldest first. */
  readonly closedSegments: readonly RetainedSegment[];
  readonly activeBytes: number;
  /** The LSN up to which SQLite is durable. */
  readonly checkpointedLsn: number;
  /** The free space on the log's disk. */
  readonly freeBytes: number;
  readonly nowMs: number;
}

/**
 * Returns how many of the oldest segments may be removed.
 *
 * A segment is always kept until SQLite has checkpointed all its operations. After that, it is kept while the
 * newer segments total less than `bytesMin`, while it is younger than `msMin`, or while a follower needs it.
 *
 * But a lagging follower must not fill the disk. So the segment goes anyway once the newer segments total
 * `bytesMax`. It also goes once they total `bytesMin`, if it is older than `msMax` or the disk is low on
 * space.
 *
 * The log itself must not fill the disk either. While the disk is short of space, only a follower keeps a
 * segment, or a `bytesMin` above the default, with which an operator has asked for that log.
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
    const keepsWindow = freeBytes >= LIMITS.diskFreeBytesShort || rules.bytesMin > LIMITS.retentionBytesMin;
    const isInWindow = keepsWindow && (newerBytes < rules.bytesMin || ageMs < rules.msMin);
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
