/**
 * The interface of the stored table, a materialised view of the log. The log is the authority: after a crash
 * the store may have lost whole transactions back to its last checkpoint, and replay restores them.
 * `SqliteStore` implements it; the simulation's memory store passes the same conformance tests
 * (test/storage/sqlite).
 */
import type { DigestPoint } from '../../protocol/digest-point.ts';
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import type { IdempotencyRecord } from '../../protocol/idempotency-record.ts';
import type { KeyBounds, KeyDetail } from '../../protocol/key-range.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { KeyedRow, StoredRow } from '../../protocol/row.ts';

/** The metadata that the store updates in the same transaction as the rows. */
export interface AppliedState extends LogPoint {
  readonly clusterId: string;
  readonly history: EpochHistory;
}

export interface TableDigest extends LogPoint {
  readonly rowCount: number;
  /** SHA-256, hex, over all rows in the order of their keys' bytes. */
  readonly sha256: string;
}

/** The result of a full scan of the table. */
export interface RowsCheck extends DigestPoint {
  readonly rowCount: number;
  /**
   * False if the rows differ from what this node wrote. Null after the first full scan since the node's
   * start, which only computes the digest that later scans compare with.
   */
  readonly isSound: boolean | null;
}

/** A key with the time at which it expires. */
export interface DueKey {
  readonly key: string;
  readonly expiresAtMs: number;
}

export interface SnapshotFile extends LogPoint {
  readonly path: string;
  readonly sizeBytes: number;
  /** The file's SHA-256 in hex. It is computed in the background, and the file can be read meanwhile. */
  readonly sha256: Promise<string>;
  readonly clusterId: string;
  /** The epoch that the snapshot's last operation belongs to. */
  readonly epoch: { readonly number: number; readonly id: string };
}

/**
 * A copy of the table at one position, in a separate file. Reading it blocks neither writes nor checkpoints.
 */
export interface TableCopy extends LogPoint {
  readonly clusterId: string;
  readonly history: EpochHistory;
  readonly rowCount: number;
  /**
   * Rows whose keys begin with `prefix`, in the order of the keys' bytes. Memory is bounded by a page of
   * rows.
   * @throws ShiplogError `store-failed`.
   */
  rows(prefix: string): AsyncIterable<KeyedRow>;
  /** Closes the copy. The caller of `copyTable` must remove the file. */
  close(): Promise<void>;
}

/** A range of keys to list or count. */
export interface ListedRange {
  readonly bounds: KeyBounds;
  /**
   * Keys that have expired by this time are left out. Undefined if no key in the table has an expiry time.
   */
  readonly nowMs: number | undefined;
  /** Keys that were last written after this LSN are left out. */
  readonly throughLsn?: number | undefined;
}

export interface KeyPageRequest extends ListedRange {
  readonly isReverse: boolean;
  /** The maximum number of entries in the page. */
  readonly limit: number;
  readonly detail: KeyDetail;
  /** The maximum total size of the page's values. A page of one entry may exceed it. */
  readonly bytesMax: number;
  /**
   * Only used with `delimiter`. Keys that are equal up to the first delimiter after this prefix are listed as
   * one entry, like the files of a subdirectory.
   */
  readonly prefix: string;
  readonly delimiter: string | undefined;
}

export interface ListedKey {
  readonly key: string;
  readonly lsn?: number;
  readonly expiresAtMs?: number | null;
  readonly value?: string;
  /** If true, `key` is the common prefix of a group of keys, up to the delimiter. */
  readonly isFolded?: true;
}

export interface KeyPage {
  /** The LSN of the table state that the page was read from. */
  readonly lsn: number;
  readonly entries: readonly ListedKey[];
  /** False if more entries follow this page. */
  readonly isLast: boolean;
}

export interface Store {
  /** The position and epoch history after the last transaction that `apply` has completed. */
  readonly applied: AppliedState;

  /**
   * The table's write level when it was opened. The level is a format version: it tells which kinds of writes
   * a release must understand to read the table. See `protocol/write-level`.
   */
  readonly writeLevel: number;

  /**
   * The checksum of all rows at the position `applied`, which every write updates. Undefined until
   * `checkRows` has scanned the whole table once.
   */
  readonly rollingDigest: DigestPoint | undefined;

  /** Reads an applied row. The call is synchronous because it is on the path of every read. */
  get(key: string): StoredRow | undefined;

  /**
   * Returns a promise if `get` would probably wait for the disk. It resolves once the rows of these keys are
   * in memory, and never rejects.
   */
  prefetch(keys: readonly string[]): Promise<void> | undefined;

  /**
   * Returns the applied idempotency record of a request, if there is one.
   * @param requestId 16 bytes.
   */
  idempotencyRecordOf(requestId: Buffer): IdempotencyRecord | undefined;

  /**
   * Returns up to `countMax` keys whose deadline is at or before `untilMs`, starting after `after`. They are
   * ordered by deadline, then by key bytes.
   */
  dueKeys(untilMs: number, after: DueKey | undefined, countMax: number): readonly DueKey[];

  /**
   * Applies whole batches, in LSN order, the first one directly after `applied`, in one
   * transaction; an epoch-begin record changes the history in that same transaction.
   * Calls don't overlap: the caller waits for one before it makes the next.
   * @throws ShiplogError `store-failed`, or DiskFullError after which the same call may be made again.
   */
  apply(batches: readonly Batch[]): Promise<void>;

  /**
   * Reads the next few thousand rows of a full table scan, which delays `apply` by a few milliseconds at
   * most. At the end of the table, compares the checksum of the scanned rows with `rollingDigest`.
   * @returns the result, or undefined if more rows remain.
   * @throws ShiplogError `store-failed`.
   */
  checkRows(): Promise<RowsCheck | undefined>;

  /**
   * Brings what is applied into the database file and syncs it. May overlap with `apply`.
   * @returns the position that now survives a crash without the log, or undefined if a reader blocked the
   * checkpoint.
   */
  checkpoint(): Promise<LogPoint | undefined>;

  /**
   * Writes a consistent copy to `path`, which must not exist. The copy has the currently applied position or
   * a later one, as the result says. The file is not synced, because only this process uses it.
   */
  exportSnapshot(path: string): Promise<SnapshotFile>;

  /**
   * Starts a digest over the whole table at exactly the position that is applied now. The caller must not
   * call `apply` until `begun` resolves, which means that a read transaction holds that position. No
   * checkpoint gets past the position until the digest is finished, which takes 20 s for a million rows.
   */
  beginDigest(): { readonly begun: Promise<void>; readonly digest: Promise<TableDigest> };

  /** Cancels the running digests. They reject with `overloaded`, unless they have already read all rows. */
  endDigests(): void;

  /** Returns the bytes in use in the database file, which is about the size of a snapshot. */
  sizeBytes(): number;

  /** Returns the bytes of the database file that deleted rows have left free. */
  unusedBytes(): number;

  /** Returns the bytes by which the next checkpoint will extend the database file. */
  growthBytes(): number;

  /** The free disk space after the last transaction, minus `growthBytes`. */
  readonly freeBytes: number;

  /** True if the database file shrinks when rows are deleted. If false, a finished `vacuum` makes it true. */
  readonly givesSpaceBack: boolean;

  /**
   * Runs one step of a vacuum: copies the next slice of rows into a new database file. Unlike the old file,
   * the new one shrinks when rows are deleted. Reads and writes continue, delayed by a few milliseconds at
   * most. A failure leaves the table unchanged.
   * @returns whether more steps are needed.
   * @throws ShiplogError `store-failed` or `disk-full`; the next call starts over.
   */
  vacuum(): Promise<boolean>;

  /** Counts all rows. This reads the whole table, so it is too slow for hot paths. */
  countRows(): Promise<number>;

  /**
   * Lists keys in byte order, from the currently applied state or a later one.
   * @throws ShiplogError `store-failed`.
   */
  keyPage(request: KeyPageRequest): Promise<KeyPage>;

  /**
   * How many keys there are in the range, counted one by one.
   * @throws ShiplogError `store-failed`.
   */
  countKeys(range: ListedRange): Promise<{ readonly lsn: number; readonly count: number }>;

  /**
   * Yields the rows last written after `afterLsn`, in no particular order, by a full scan in a worker thread.
   * All rows come from one state of the table, taken no earlier than when the caller asks for the first row.
   * Memory is bounded by a page of rows. The scan blocks checkpoints, so the caller must keep reading or
   * leave the loop.
   * @throws ShiplogError `store-failed`.
   */
  rowsAfter(afterLsn: number): AsyncIterable<KeyedRow>;

  /**
   * Copies the table to `path`, which must not exist, and opens the copy. It has the currently applied
   * position or a later one, is not synced, and closes with the store.
   * @throws ShiplogError `store-failed`, `disk-full`.
   */
  copyTable(path: string): Promise<TableCopy>;

  /**
   * Waits for running work and closes the store. If `isProcessEnding` is set, running table copies and
   * digests are aborted instead, because they may take minutes. Their callers then get an error.
   */
  close(options?: { readonly isProcessEnding: boolean }): Promise<void>;
}
