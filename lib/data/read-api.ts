/** The reads that a client can request, and their results. */
import type { KeyDetail, PageRange } from '../protocol/key-range.ts';
import type { Position } from '../protocol/position.ts';
import type { RowContent } from '../protocol/row.ts';

export interface ReadResult {
  readonly value: string;
  /** Position of the key's last write. */
  readonly position: Position;
  /** The key's deadline in ms since 1970; null, or absent = it never expires. */
  readonly expiresAtMs?: number | null;
}

/** All keys at one position. */
export interface TableExport {
  readonly clusterId: string;
  readonly position: Position;
  readonly rowCount: number;
  /** Those that begin with `prefix`, in the order of their bytes. */
  rows(prefix: string): AsyncIterable<RowContent>;
  /** Gives the room on the disk back: whoever opened it closes it. */
  close(): Promise<void>;
}

export interface KeyListRequest extends PageRange {
  /** Entries at most. */
  readonly limit: number;
  readonly detail: KeyDetail;
}

export interface ListedEntry {
  readonly key: string;
  /** Of its last write. */
  readonly position?: Position;
  /** Null = never. */
  readonly expiresAtMs?: number | null;
  readonly value?: string;
  /** `key` is what several have in common, up to the delimiter. */
  readonly isFolded?: true;
}

/** A part of the keys, in the order of their bytes. */
export interface KeyList {
  readonly position: Position;
  readonly entries: readonly ListedEntry[];
  /** False where more follow after the last entry. */
  readonly isLast: boolean;
}

export interface KeyCount {
  readonly position: Position;
  readonly count: number;
}
