/**
 * The response of `POST /undo`: lines of JSON, each with the whole report so far.
 *
 *   {"type":"progress","phase":"reading", …}    at once, before anything is written; then one line a second
 *   {"type":"done", …}                          or {"type":"failed","code":"…","message":"…", …}
 */
import type { ValueDocument } from './value.ts';

/**
 * What an undo does with a key that was written between `to` and `until`:
 *
 *   restored    the key is missing, and gets its old value back
 *   reverted    the key has another value or deadline, and gets its old ones back
 *   deleted     the key is deleted, because it did not exist at `to` or its old deadline has passed
 *   unchanged   the key already is as it was at `to`
 *   expired     the key stays gone, because its old deadline has passed or it was evicted
 *   kept        the key stays as it is, because it was written after `until`, or is a lock
 */
export const UNDO_OUTCOMES = ['restored', 'reverted', 'deleted', 'unchanged', 'expired', 'kept'] as const;

export type UndoOutcome = (typeof UNDO_OUTCOMES)[number];

export type UndoCounts = Readonly<Record<UndoOutcome, number>>;

/** Returns the number of keys that an undo writes. */
export function changedCount({ restored, reverted, deleted }: UndoCounts): number {
  return restored + reverted + deleted;
}

/** A value in a sample, or its beginning if `isTruncated` is set. */
export type SampledValue = ValueDocument & {
  readonly isTruncated?: true;
  /** The key's deadline, ISO 8601. */
  readonly expires?: string;
};

export interface UndoSample {
  readonly key: string;
  readonly outcome: UndoOutcome;
  /** What the key held when the undo looked at it, or null if it was missing. */
  readonly current: SampledValue | null;
  /** What the key held at `to`, or null if it was missing. */
  readonly old: SampledValue | null;
}

/** Writes of one type: those of one range delete or undo, or else writes that followed each other closely. */
export interface RangeChange {
  readonly type: 'set' | 'delete';
  readonly count: number;
  /** The key of the first write. */
  readonly key: string;
  /** The time of the first write, ISO 8601. */
  readonly time: string;
  /** An undo to this position, until `position`, takes the writes back. */
  readonly positionBefore: string;
  readonly position: string;
}

/** What an undo reports if it has nothing to change. */
export interface LastChanges {
  /** The last changes that were found in the range, newest first. */
  readonly lastChanges?: readonly RangeChange[];
  /** It is absent if `lastChanges` reaches as far back as an undo can go. */
  readonly earlierChanges?: {
    /** So many were found, but not listed. The log that was not searched may have more. */
    readonly count: number;
    /** A dry run with this position as `to` and `until`, and with `earlier-changes=true`, lists the next ones. */
    readonly position: string;
  };
}

export interface UndoReport {
  /** If true, nothing is written, and the counts say what an undo would do. */
  readonly isDryRun: boolean;
  /** The position that the keys go back to. */
  readonly to: string;
  /** The time that `to` was given as, by the cluster's clock (ISO 8601). It is null for a position. */
  readonly toTime: string | null;
  /**
   * The position of the last write that is taken back. A request with this `to` and `until` carries out a dry
   * run, or finishes an interrupted undo.
   */
  readonly until: string;
  /** A position before the undo's first write. An undo to this position takes the undo back. */
  readonly positionBefore: string;
  /** The position of the undo's last acknowledged write, or `positionBefore` if there is none. */
  readonly position: string;
  readonly counts: UndoCounts;
  /** So many of the keys that are `kept` are locks. It is absent if there are none. */
  readonly locksKept?: number;
}

export interface UndoProgress extends UndoReport {
  readonly type: 'progress';
  /** An undo of very many keys goes through both phases several times. */
  readonly phase: 'reading' | 'writing';
  /** The operations of the log that have been read so far. */
  readonly operationsRead: number;
  /** The keys that have been found so far. In the end, the counts add up to this number. */
  readonly keysFound: number;
}

export interface UndoDone extends UndoReport, LastChanges {
  readonly type: 'done';
  /** A few keys of each outcome except `unchanged`. */
  readonly samples: readonly UndoSample[];
  /** Sentences for the user, such as one about job queues that change. It is absent if there are none. */
  readonly warnings?: readonly string[];
}

/** The counted writes stay in place. After `ack-timeout` or `outcome-unknown`, one more batch may, too. */
export interface UndoFailed extends UndoReport {
  readonly type: 'failed';
  readonly code: string;
  readonly message: string;
}

export type UndoLine = UndoProgress | UndoDone | UndoFailed;
