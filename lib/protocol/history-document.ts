/**
 * The response of `GET /history/KEY`: one line of JSON for each write of the key, newest first.
 *
 *   {"type":"delete","position":"1.c04d-90","time":"2027-01-05T09:31:02.114Z"}
 *   {"type":"set","position":"1.c04d-42","time":"2027-01-05T09:12:40.007Z","value":"paid"}
 *   {"type":"done","count":2,"since":"2026-12-29T09:00:00.000Z","next":null,"earliest":"1.c04d-7"}
 */
import type { ValueDocument } from './value.ts';

export type HistorySet = ValueDocument & {
  readonly type: 'set';
  readonly position: string;
  /** The time of the write (ISO 8601), or null if the log no longer has it and only the value is known. */
  readonly time: string | null;
  /** The key's deadline, ISO 8601. */
  readonly expires?: string;
};

/** A client has deleted the key (`delete`), or the primary has removed it after its deadline (`expire`). */
export interface HistoryRemoval {
  readonly type: 'delete' | 'expire';
  readonly position: string;
  readonly time: string;
}

/** Neither the archive nor the node has the log between these positions, so writes may be missing here. */
export interface HistoryGap {
  readonly type: 'gap';
  readonly after: string;
  readonly through: string;
}

export type HistoryEntry = HistorySet | HistoryRemoval | HistoryGap;

/** A search that finds nothing for a second says how far back it has come. */
export interface HistoryProgress {
  readonly type: 'progress';
  readonly position: string;
}

export interface HistoryDone {
  readonly type: 'done';
  /** The number of writes that were listed. */
  readonly count: number;
  /** The time at which the known log begins (ISO 8601), or null if there is no log. */
  readonly since: string | null;
  /** If `limit` has ended the list, this is the `until` that continues it. Otherwise it is null. */
  readonly next: string | null;
  /** The earliest position that an undo can go back to, or null if there is none. */
  readonly earliest?: string | null;
}

export interface HistoryFailed {
  readonly type: 'failed';
  readonly code: string;
  readonly message: string;
}

export type HistoryLine = HistoryEntry | HistoryProgress | HistoryDone | HistoryFailed;
