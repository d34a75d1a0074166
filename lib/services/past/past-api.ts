/** Undo and the history of a key, as the HTTP layer sees them. */
import type { HistoryEntry } from '../../protocol/history-document.ts';
import type { KeyRange } from '../../protocol/key-range.ts';
import type { Moment } from '../../protocol/moment.ts';
import type { Position } from '../../protocol/position.ts';
import type { LastChanges, UndoCounts, UndoProgress, UndoSample } from '../../protocol/undo-document.ts';
import type { UnderQuota, WriteDurability } from '../write-api.ts';

/** A request may give a moment as an age. The node then goes by the cluster's clock, not by the client's. */
export type RequestedMoment = Moment | { readonly kind: 'age'; readonly ageMs: number };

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
