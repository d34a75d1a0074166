import type { LogPoint } from '../../protocol/epoch-history.ts';
import type { Segment } from './segment.ts';

/** A group that a primary is syncing, and may stream meanwhile. */
export interface UnsyncedGroup {
  /** The group's frames. The log reuses this memory after the sync, so a reader copies it at once. */
  readonly frames: Buffer;
  readonly afterLsn: number;
  readonly end: LogPoint;
  readonly segment: Segment;
  /** The offset in the segment at which the group ends. */
  readonly endOffset: number;
}

/**
 * Comes with a group that a replica has received early. Resolves with true when the primary announces that it
 * has synced the group, and with false if the stream ends first.
 */
export type PrimarySync = Promise<boolean>;
