import type { AckBound } from '../../protocol/ack-bound.ts';
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import type { PrimarySync } from '../../storage/wal/unsynced-group.ts';
import type { FrameSource } from '../../storage/wal/wal.ts';

/**
 * Stores the log frames that a replica receives. Normally they go to the committer, which also applies them
 * to the table. While a snapshot downloads, they are only appended to the log.
 */
export interface LogSink {
  /** The end of the log that this replica has stored durably. A new replication stream starts here. */
  readonly end: LogPoint;
  readonly history: EpochHistory;
  /** The highest LSN that reads on this node can see. */
  readonly visibleLsn: number;
  /** False while this node is still downloading a snapshot, and so has no consistent data. */
  readonly isReady: boolean;
  /** The number of client reads that this node has served. */
  readonly readCount: number;
  /** True if a client of this node is waiting for an operation that has not arrived yet. */
  readonly isAwaited: boolean;
  /** True if the sink asks for groups that the primary is still syncing, and obeys `primarySync`. */
  readonly takesEarly?: boolean;
  /** @param ackBound the upstream's ack bound, which holds for these frames and all before them. */
  commit(sources: readonly FrameSource[], ackBound?: AckBound, primarySync?: PrimarySync): Promise<unknown>;
}
