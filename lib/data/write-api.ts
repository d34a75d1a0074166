/** The writes that a client can request, and their results. */
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { Position } from '../protocol/position.ts';
import type { RequestedOperation } from '../protocol/requested-operation.ts';

/** A condition on the position of the key's last write. `*` = the key exists. */
export interface WriteCondition {
  /** The write happens only if the key's position is one of these. */
  readonly ifMatch?: '*' | readonly Position[];
  /** The write happens only if the key's position is none of these. */
  readonly ifNoneMatch?: '*' | readonly Position[];
}

/** How durable a write has to be before it is answered. */
export interface WriteDurability {
  /** Default and minimum are the node's own. */
  readonly ack?: AckLevel;
  /** For replicas to confirm, after the sync. */
  readonly timeoutMs?: number;
}

/**
 * A refusal waits until the state that it rests on is acknowledged, and later writes may become visible
 * meanwhile.
 */
interface Refused {
  /**
   * The position of the state that the refusal rests on. It is left out while that is still the visible
   * position.
   */
  readonly decidedAt?: Position;
  readonly isReplayed?: true;
}

export type WriteResult =
  /**
   * `position` is the write's own; null where it was answered before it had one. `count`: what an increment
   * has made of the value.
   */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly count?: string;
      readonly isReplayed?: true;
    }
  /** A delete of a key that does not exist: nothing was written. */
  | ({ readonly outcome: 'absent' } & Refused)
  /** The condition did not hold; `current` is the key's position, or null where it does not exist. */
  | ({ readonly outcome: 'precondition-failed'; readonly current: Position | null } & Refused);

/** Who is told what became of a write. What they do then must not throw, and must not take long. */
export interface WriteListener {
  /** It is synced here, as LSN `lsn` of `history`. */
  onWritten(lsn: number, history: EpochHistory): void;
  /** As `write` would have answered or thrown: it is not that simple. */
  onOther(result: WriteResult): void;
  onFailed(error: unknown): void;
}

export type TellListener = Pick<WriteListener, 'onOther' | 'onFailed'>;

/** One of several writes that happen together or not at all. */
export interface BatchWrite {
  readonly operation: RequestedOperation;
  /** On the position of the key's last write before the batch. */
  readonly condition: WriteCondition;
}

export type BatchWriteOutcome =
  /** `position` is the operation's own; null where it was answered before it had one. `count` as above. */
  | { readonly outcome: 'written'; readonly position: Position | null; readonly count?: string }
  /** A delete of a key that does not exist. */
  | { readonly outcome: 'absent' };

export type BatchResult =
  /**
   * `position` is that of the last operation, or what the answer rests on where nothing was written; null as
   * above.
   */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly results: readonly BatchWriteOutcome[];
      readonly isReplayed?: true;
    }
  /** Nothing was written: the condition of the operation at `index` does not hold. */
  | ({
      readonly outcome: 'precondition-failed';
      readonly index: number;
      readonly current: Position | null;
    } & Refused);

export interface KeyRemoval {
  /** So far. */
  readonly deleted: number;
  /** Of the last of them; null where there was none. */
  readonly position: Position | null;
}
