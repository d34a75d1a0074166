/** Which segments may go. Pure: the caller removes them, oldest first. */
import { LIMITS } from '../../base/limits.ts';

export interface RetainedSegment {
  /** Last LSN of the segment. */
  readonly lastLsn: number;
  readonly sizeBytes: number;
  /** When the next one was begun, by the clock of `nowMs`. */
  readonly endedMs: number;
}

export interface RetentionRules {
  readonly bytesMin: number;
  readonly msMin: number;
  readonly bytesMax: number;
  readonly msMax: number;
}

/** Positions after which others need the log. */
export interface LogNeeds {
  /** The lowest that a known follower has confirmed, or a reader is at; null = nobody needs anything. */
  readonly neededAfterLsn: number | null;
  /**
   * The lowest that somebody reads it from at the moment: who loses that has to begin again with a snapshot.
   */
  readonly readAfterLsn: number | null;
}

export interface RetentionState extends LogNeeds {
  /** All segments but the one that is written to, oldest first. */
  readonly closedSegments: readonly RetainedSegment[];
  readonly activeBytes: number;
  /** Only what is wholly at or below this may ever go: SQLite has it without the log. */
  readonly checkpointedLsn: number;
  /** Room that is left on the disk of the log. */
  readonly freeBytes: number;
  readonly nowMs: number;
}

/**
 * Number of segments, counted from the oldest, that may be removed: those beyond the window that
 * every node keeps (bytes and minutes), unless a follower still needs them, and then only up to the
 * caps and while the disk has room: a replica can't fill it.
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
