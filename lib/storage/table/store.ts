/**
 * The interface of the stored table, which holds the result of applying the log.
 *
 * The log is the authority. A crash may undo the store's transactions since its last checkpoint, and
 * replaying the log restores them.
 *
 * There are two implementations: `SqliteStore`, and an in-memory store for the simulation. Both pass the same
 * tests (test/storage/sqlite).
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
   * Whether the rows are still as this node wrote them. The first scan after a start can not tell, and gives
   * null. It only computes the digest that later scans compare with.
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
   * Yields the rows whose keys begin with `prefix`, ordered by their keys' bytes. Only one page of rows is in
   * memory at a time.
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
   * `prefix` and `delimiter` group keys like directories. Keys that are equal up to the first delimiter after
   * the prefix are listed as one entry. Without a delimiter, `prefix` is unused.
   *
   * For example, with the prefix `a/` and the delimiter `/`, the keys `a/b/1` and `a/b/2` are listed as
   * `a/b/`.
   */
  readonly prefix: string;
  readonly delimiter: string | undefined;
}

export interface ListedKey {
  readonly key: string;
  readonly lsn?: number;
  readonly expiresAtMs?: number | null;
  readonly value?: string;
  /** If true, this entry stands for all keys that start with `key`, like a directory in a file listing. */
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
   * The format version that the table had when it was opened. Only a release that supports this version can
   * read the table. See `protocol/write-level`.
   */
  readonly writeLevel: number;

  /**
   * A checksum of all rows in the database, which every write keeps up to date. It is undefined until
   * `checkRows` has scanned the whole table once.
   */
  readonly rollingDigest: DigestPoint | undefined;

  /** Reads an applied row. The call is synchronous because it is on the path of every read. */
  get(key: string): StoredRow | undefined;

  /**
   * Loads the rows of these keys into memory, so that `get` does not have to wait for the disk.
   * @returns undefined if they are probably in memory already. Otherwise a promise, which never rejects.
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
   * Applies whole batches in one transaction, including any change to the epoch history. The batches must be
   * in LSN order and start directly after `applied`. Calls must not overlap.
   * @throws ShiplogError `store-failed`.
   * @throws DiskFullError, after which the same call may be retried.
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
   * Makes the applied transactions durable in the database file. It may run concurrently with `apply`.
   * @returns the position that now survives a crash without the log, or undefined if a reader blocked the
   * checkpoint.
   */
  checkpoint(): Promise<LogPoint | undefined>;

  /**
   * Writes a consistent copy of the table to `path`, which must not exist. The copy includes at least
   * everything applied so far; the result gives its exact position. The file is not synced, because only this
   * process uses it.
   */
  exportSnapshot(path: string): Promise<SnapshotFile>;

  /**
   * Starts computing a SHA-256 of all rows as they are at this moment. That takes about 20 s per million
   * rows.
   *
   * The computation uses one read transaction. The caller must not call `apply` until `begun` resolves, which
   * means that the transaction is open. While it is open, checkpoints can not cover later writes.
   */
  beginDigest(): { readonly begun: Promise<void>; readonly digest: Promise<TableDigest> };

  /**
   * Cancels the table checksums that `beginDigest` is computing. Their promises reject with `overloaded`,
   * unless all rows have been read already.
   */
  endDigests(): void;

  /** Returns the bytes in use in the database file, which is about the size of a snapshot. */
  sizeBytes(): number;

  /** Returns the bytes of the database file that deleted rows have left free. */
  unusedBytes(): number;

  /** Returns the bytes by which the next checkpoint will extend the database file. */
  growthBytes(): number;

  /**
   * The disk space that will be free once the next checkpoint has extended the database file. It is measured
   * after each transaction.
   */
  readonly freeBytes: number;

  /**
   * Whether the database file shrinks when rows are deleted. A file that does not shrink can be converted
   * with `vacuum`.
   */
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
   * Yields the rows last written after `afterLsn`, in no particular order.
   *
   * A worker thread scans the whole table, and only one page of rows is in memory at a time. All rows come
   * from one state of the table. That state includes everything applied before the first row was requested.
   *
   * The scan blocks checkpoints, so the caller must keep reading or leave the loop.
   * @throws ShiplogError `store-failed`.
   */
  rowsAfter(afterLsn: number): AsyncIterable<KeyedRow>;

  /**
   * Copies the table to `path`, which must not exist, and opens the copy. The copy includes at least
   * everything applied so far. Its file is not synced. Closing the store also closes the copy.
   * @throws ShiplogError `store-failed`, `disk-full`.
   */
  copyTable(path: string): Promise<TableCopy>;

  /**
   * Closes the store once running work has finished. That can take minutes if the whole table is being copied
   * or checksummed. With `isProcessEnding`, such work is aborted instead, and its callers get an error.
   */
  close(options?: { readonly isProcessEnding: boolean }): Promise<void>;
}
