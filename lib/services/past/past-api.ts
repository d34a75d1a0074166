/** Undo and the history of a key, as the HTTP layer sees them. */
import type { HistoryDone, HistoryEntry } from '../../protocol/history-document.ts';
import type { KeyRange } from '../../protocol/key-range.ts';
import type { Moment } from '../../protocol/moment.ts';
import type { Position } from '../../protocol/position.ts';
import type { LastChanges, UndoCounts, UndoProgress, UndoSample } from '../../protocol/undo-document.ts';
import type { UnderQuota, WriteDurability } from '../write-api.ts';

/** A request may give a moment as an age. The node then goes by the cluster's clock, not by the client's. */
export type RequestedMoment = Moment | { readonly kind: 'age'; readonly ageMs: number };

/**
 * Both calls, and the work that they start, throw a ShiplogError with one of these codes:
 * - `bad-request`, `position-lost`: a moment is not in this node's past, or a wrong clock makes it ambiguous.
 * - `not-archived`: neither the archive nor the node's log reaches back to a moment.
 * - `archive-failed`, `archive-damaged`, `archive-key-needed`: the archive can't be read.
 * - `overloaded`: too many such calls are running.
 * - `not-ready`: the node serves no reads, or has replaced its data meanwhile.
 */
export interface NodePast {
  /**
   * Puts keys back to what they were at an earlier moment. This node has to be the primary. The call can also
   * fail with the codes of `Writes.execute`. The keys that it has written until then stay written.
   * @param onBegun is called when the request has passed all checks. Nothing is written before it resolves.
   */
  undo(request: UndoRequest, onBegun: (undo: RunningUndo) => Promise<void>): Promise<void>;
  /** Passes the writes of a key to `listener`, newest first. */
  history(request: HistoryRequest, listener: HistoryListener): Promise<Omit<HistoryDone, 'type'>>;
}

export interface UndoRequest extends UnderQuota {
  readonly range: KeyRange;
  readonly to: RequestedMoment;
  /** Keys that are written after this moment stay as they are. Default: now. */
  readonly until: RequestedMoment | undefined;
  readonly isDryRun: boolean;
  /** If true, the last changes are those that began up to `to`. */
  readonly listsEarlierChanges?: boolean;
  readonly durability: WriteDurability;
  readonly signal: AbortSignal;
}

/** The state of an undo so far. protocol/undo-document.ts explains the fields. */
export interface RunningUndo extends Pick<UndoProgress, 'phase' | 'operationsRead' | 'keysFound'> {
  readonly to: Position;
  readonly toWallMs: number | undefined;
  readonly until: Position;
  readonly positionBefore: Position;
  readonly position: Position;
  readonly counts: UndoCounts;
  readonly locksKept: number;
  readonly warnings: readonly string[];
  readonly samples: readonly UndoSample[];
  readonly changes: LastChanges;
}

export interface HistoryRequest {
  readonly key: string;
  /** Writes after this moment are left out. Default: now. */
  readonly until: RequestedMoment | undefined;
  readonly limit: number;
  readonly signal: AbortSignal;
}

export interface HistoryListener {
  /** The search goes on when the promise resolves. */
  onEntry(entry: HistoryEntry): Promise<void>;
  /** Called often, with the position back to which the search is complete. */
  onProgress(position: Position): void;
}
