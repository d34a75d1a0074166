/** Decides when the archive gets its next snapshot. */
import { MIB } from '../../base/limits.ts';

/** A restore replays at most this many times the table's size in log, unless the table is small. */
const LOG_TO_TABLE_RATIO = 4;
const LOG_BYTES_MIN = 256 * MIB;
/** The archive keeps up to one period between snapshots more than its retention. */
const SNAPSHOTS_PER_RETENTION = 7;
const AGE_MS_MAX = 24 * 3_600_000;
/** Snapshots that can wait take up at most one part in this many of the primary's time. */
const PAUSE_FACTOR = 10;

export interface SnapshotFacts {
  /** The latest snapshot from which the archived log goes on without a gap, if there is one. */
  readonly base: { readonly lsn: number; readonly wallMs: number } | undefined;
  /** True if retention or the upload of the log can't go on without a new snapshot. */
  readonly isRequested: boolean;
  readonly endLsn: number;
  /** The size of the log after `base`, before compression, and with the values that its renewals leave out. */
  readonly replayBytes: number;
  readonly tableBytes: number;
  readonly nowMs: number;
  readonly retentionMs: number;
  /** How long the previous snapshot of this term took, and how long ago it ended. */
  readonly previous: { readonly tookMs: number; readonly agoMs: number } | undefined;
}

/** Returns why a snapshot is due, in words for the node's log, or undefined if none is due. */
export function reasonForSnapshot(facts: SnapshotFacts): string | undefined {
  const { base, previous } = facts;
  if (base === undefined) return 'the archived log needs a snapshot to begin with';
  if (facts.isRequested) return 'the archive needs a newer snapshot';
  if (facts.endLsn === base.lsn) return undefined;
  if (previous !== undefined && previous.agoMs < PAUSE_FACTOR * previous.tookMs) return undefined;
  if (facts.replayBytes >= Math.max(LOG_BYTES_MIN, LOG_TO_TABLE_RATIO * facts.tableBytes)) {
    return 'much was written since the last snapshot';
  }
  const ageMsMax = Math.min(AGE_MS_MAX, facts.retentionMs / SNAPSHOTS_PER_RETENTION);
  return facts.nowMs - base.wallMs >= ageMsMax ? 'the last snapshot is old' : undefined;
}
