/** The reads that a client can request, and their results. */
import type { KeyDetail, KeyRange, PageRange } from '../protocol/key-range.ts';
import type { Position } from '../protocol/position.ts';
import type { RowContent } from '../protocol/row.ts';
import type { ValueSummary } from '../protocol/value-summary.ts';
import type { Value } from '../protocol/value.ts';
import type { StoredKeys, StoredKeysRequest } from '../storage/table/read/scans.ts';
import type { ReadKeys } from '../write/fills/unshown-fills.ts';

export type { ReadKeys };

/** The primary's position at a moment when it had every acknowledged write. All nodes in step have reached it. */
export interface ReadIndex {
  readonly position: Position;
  /** False if the primary can't rule out that an operator has promoted another node. */
  readonly isSure: boolean;
}

/** The last time that a node knew its data to be current. */
export interface LastConfirmation {
  readonly sinceMs: number;
  /** True if the node had no lease, and got a read index that was sure. */
  readonly isAnswered: boolean;
}

export interface ReadResult {
  readonly value: Value;
  /** This is the position of the key's last write. */
  readonly position: Position;
  /**
   * The key expires at this time, in ms since 1970. If the field is null or absent, the key never expires.
   */
  readonly expiresAtMs?: number | null;
}

export type StoredKeyListRequest = KeyRange & Pick<StoredKeysRequest, 'rows' | 'limit'>;

export interface StoredKeyList extends Pick<StoredKeys, 'keys' | 'next'> {
  readonly position: Position;
}

/** A copy of all keys at one position. */
export interface TableExport {
  readonly clusterId: string;
  readonly position: Position;
  readonly rowCount: number;
  /** Yields the copied rows, in byte order. */
  rows(): AsyncIterable<RowContent>;
  /** Removes the copy from the disk. The caller of `exportTable` must call this. */
  close(): Promise<void>;
}

export interface ShownRange extends KeyRange {
  /** Includes the pages of large values (see `protocol/pages`), which are hidden otherwise. */
  readonly showsPages?: boolean;
}

export interface KeyListRequest extends PageRange, ShownRange {
  /** The page has at most this many entries. */
  readonly limit: number;
  readonly detail: KeyDetail;
  /** See `KeyPageRequest.isComplete`. The page may then have expired keys too. */
  readonly isComplete?: boolean;
}

export interface ListedEntry {
  readonly key: string;
  /** This is the position of the key's last write. */
  readonly position?: Position;
  /** When the key expires, in ms since 1970, or null if it never expires. */
  readonly expiresAtMs?: number | null;
  readonly value?: Value;
  readonly summary?: ValueSummary;
  /**
   * If set, this entry stands for all keys that share a prefix, like a directory. `key` is then that prefix,
   * which ends with the request's delimiter.
   */
  readonly isFolded?: true;
}

/** One page of keys, in byte order. */
export interface KeyList {
  readonly position: Position;
  readonly entries: readonly ListedEntry[];
  /** This is false if more keys follow the last entry. */
  readonly isLast: boolean;
}

export interface KeyCount {
  readonly position: Position;
  readonly count: number;
}
