/**
 * The format of histories: every operation as its client saw it. The simulation and the fault campaigns both
 * record in it, and this folder has the checkers that need nothing else.
 *
 * The simulation's times are numbers of one counter of events for the whole world: no two events share one, so
 * "ended before" is never in doubt. A campaign's times are the monotonic milliseconds of its process.
 */
import type { AckLevel, ReachedAck } from '../../../lib/protocol/ack-level.ts';
import type { Position } from '../../../lib/protocol/position.ts';

interface RecordBase {
  /** Unique in the run: violations name operations by it. */
  readonly id: number;
  /** A session: one client has one operation under way at a time. */
  readonly clientId: string;
  /** Id or URL of the node that was asked. */
  readonly nodeId: string;
  readonly key: string;
  /** The time just before the first byte left. */
  readonly invokedAt: number;
  /**
   * The time of the answer (or of the certain failure); null where none ever came. A campaign ends an unknown
   * write when it can no longer take effect.
   */
  readonly endedAt: number | null;
  /** `min` that the client passed. */
  readonly minPosition: Position | null;
}

/**
 * What is known about a write or delete:
 *
 *   ok             answered 200 at `ackReached`
 *   not-found      a delete of a key that was not there: nothing was written
 *   failed         certainly not carried out: refused, a condition that did not hold, never sent
 *   unknown        sent, but no answer, or one that says that it is not known
 *   ack-timeout    stored on the primary (has a position), not confirmed by as many as asked for
 *   position-lost  it got a position, and that is in no surviving history any more
 */
export type MutationOutcome = 'ok' | 'not-found' | 'failed' | 'unknown' | 'ack-timeout' | 'position-lost';

export interface MutationRecord extends RecordBase {
  readonly kind: 'write' | 'delete';
  /** No value is ever written twice in a run, so a value names its write. Null for a delete. */
  readonly value: string | null;
  readonly outcome: MutationOutcome;
  readonly ackAsked: AckLevel;
  /** Null where the answer told none. */
  readonly ackReached: ReachedAck | null;
  /** The write's own (ETag), where the answer told it; of a `not-found`, the node's Shiplog-Position. */
  readonly position: Position | null;
  /**
   * A condition that was sent along: the position of the key's last write (`If-Match`), or whether there is
   * such a key.
   */
  readonly onlyIf?: Position | 'present' | 'absent';
  /**
   * Of an operation that was sent with others, to happen together or not at all: each has a record, with
   * event numbers of its own.
   */
  readonly batch?: BatchPlace;
  /**
   * What a campaign's first read after the round showed, if the answer had not resolved it. It must stay so.
   * A write is `set-aside` if a failover left it behind, and a salvage file has it.
   */
  readonly seen?: 'present' | 'absent' | 'set-aside' | undefined;
}

export interface BatchPlace {
  /** Id of the batch: that of its first operation. */
  readonly id: number;
  /** 0 for the first operation. */
  readonly index: number;
}

/**
 *   ok             200 with a value
 *   not-found      404: there is no such key
 *   failed         refused: not ready, stopping, no connection, …
 *   unknown        no answer came
 *   position-lost  410: `min` is in no surviving history
 *   not-reached    503: the node did not have `min` in time
 */
export type ReadOutcome = 'ok' | 'not-found' | 'failed' | 'unknown' | 'position-lost' | 'not-reached';

export interface ReadRecord extends RecordBase {
  readonly kind: 'read';
  /** What was read; null where there was no such key, or no answer. */
  readonly value: string | null;
  readonly outcome: ReadOutcome;
  /**
   * The node's role in the turn in which it read; null where that is not known: then it counts as a
   * replica.
   */
  readonly role: 'primary' | 'replica' | null;
  /** The node's Shiplog-Position: the answer shows the history up to it. */
  readonly position: Position | null;
  /** Position of the key's last write (ETag). */
  readonly keyPosition: Position | null;
}

export type HistoryRecord = MutationRecord | ReadRecord;

/** What one checker has to say. */
export interface CheckReport {
  /**
   * Operations (or nodes, or log entries) that it could judge. A check that judged nothing proves nothing.
   */
  readonly checkedCount: number;
  readonly violations: readonly Violation[];
}

/** One way in which what happened contradicts what was promised. */
export interface Violation {
  /** Stable, for tests and for sorting: `lost`, `stale-read`, `phantom`, … */
  readonly code: ViolationCode;
  /** A sentence that names the operations. */
  readonly message: string;
  /** Ids of the records concerned. */
  readonly recordIds: readonly number[];
}

export type ViolationCode =
  // the run itself
  | 'empty-check'
  | 'too-many-failures'
  | 'malformed-history'
  // 1 real-time order
  | 'reordered-writes'
  | 'reused-position'
  | 'misplaced-write'
  | 'stale-read'
  // 2 register
  | 'not-linearizable'
  // 3 set
  | 'lost'
  | 'phantom'
  | 'duplicate'
  | 'loss-beyond-accepted'
  | 'wrong-salvage'
  | 'lost-in-silence'
  // 4 reads against the history
  | 'wrong-read'
  | 'wrong-condition'
  | 'unknown-position'
  // 5 sessions
  | 'session-went-back'
  | 'wrong-410'
  // 6 end state
  | 'log-broken'
  | 'logs-differ'
  | 'table-differs'
  | 'digests-differ'
  // 7 batches
  | 'torn-batch'
  | 'wrong-batch'
  // 8 counters
  | 'wrong-count'
  // 9 locks
  | 'lock-held-twice'
  // 10 protected writes
  | 'wrong-undo'
  | 'position-in-step-lost'
  | 'protected-write-lost'
  | 'stale-in-step';
