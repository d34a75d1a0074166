/**
 * The table, as the rest of the program may see it: a materialised view of the log. The log is the
 * authority; after a crash the store may hold any prefix of whole transactions, back to its last
 * checkpoint, and replay brings back the rest. SQLite stands behind it (sqlite-store.ts); a memory
 * store that honours the same contract passes the same conformance tests (test/storage/sqlite).
 */
import type { DigestPoint } from '../../protocol/digest-point.ts';
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import type { IdempotencyRecord } from '../../protocol/idempotency-record.ts';
import type { KeyBounds, KeyDetail } from '../../protocol/key-range.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { KeyedRow, StoredRow } from '../../protocol/row.ts';

/** What changes in one transaction with the rows. */
export interface AppliedState extends LogPoint {
  readonly clusterId: string;
  readonly history: EpochHistory;
}

export interface TableDigest extends LogPoint {
  readonly rowCount: number;
  /** SHA-256, hex, over all rows in the order of their keys' bytes. */
  readonly sha256: string;
}

/** What a pass through the whole table has found. */
export interface RowsCheck extends DigestPoint {
  readonly rowCount: number;
  /**
   * False where rows are not as they were written. Null after the first pass, which had nothing to hold them
   * against.
   */
  readonly isSound: boolean | null;
}

/** A key that has a deadline. */
export interface DueKey {
  readonly key: string;
  readonly expiresAtMs: number;
}

export interface SnapshotFile extends LogPoint {
  readonly path: string;
  readonly sizeBytes: number;
  /** SHA-256 of the file, hex. The file can be read before it is there; nobody has to wait for it. */
  readonly sha256: Promise<string>;
  readonly clusterId: string;
  /** The epoch that the snapshot's last operation belongs to. */
  readonly epoch: { readonly number: number; readonly id: string };
}

/**
 * The table as it was at one position, in a file of its own: who reads it keeps neither writers nor
 * checkpoints waiting.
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
  /** The file stays: whoever asked for the copy removes it. */
  close(): Promise<void>;
}

/** Keys of the table in one stretch of their order. */
export interface ListedRange {
  readonly bounds: KeyBounds;
  /** Keys that expire until then are not there any more; undefined where none has a deadline. */
  readonly nowMs: number | undefined;
  /** Leaves out what was written later. */
  readonly throughLsn?: number | undefined;
}

export interface KeyPageRequest extends ListedRange {
  readonly isReverse: boolean;
  /** Entries at most. */
  readonly limit: number;
  readonly detail: KeyDetail;
  /** Of values at most, unless it is one. */
  readonly bytesMax: number;
  /** Behind `prefix`, keys that go on with `delimiter` are one entry. */
  readonly prefix: string;
  readonly delimiter: string | undefined;
}

export interface ListedKey {
  readonly key: string;
  readonly lsn?: number;
  readonly expiresAtMs?: number | null;
  readonly value?: string;
  /** `key` is what several have in common, up to the delimiter. */
  readonly isFolded?: true;
}

export interface KeyPage {
  /** Of the state that it shows. */
  readonly lsn: number;
  readonly entries: readonly ListedKey[];
  /** False where more follow. */
  readonly isLast: boolean;
}

export interface Store {
  /** State as of the last transaction that `apply` reported. */
  readonly applied: AppliedState;

  /** Of the writes that it had when it was opened: see `protocol/write-level`. */
  readonly writeLevel: number;

  /** Of what was applied, at `applied`. Undefined until `checkRows` has been through the table once. */
  readonly rollingDigest: DigestPoint | undefined;

  /** Reads what is applied. Synchronous: it is on the way of every read. */
  get(key: string): StoredRow | undefined;

  /**
   * The first answer to a request that is applied.
   * @param requestId 16 bytes.
   */
  answerTo(requestId: Buffer): IdempotencyRecord | undefined;

  /**
   * Keys whose deadline is `untilMs` or before, in the order of their deadlines, then of their bytes: the
   * first `countMax` behind `after`. Synchronous, as `get`.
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
   * Reads some more rows, beside what is applied meanwhile, and holds the table against its rolling digest
   * once it has been through. Nobody waits for it longer than some milliseconds.
   * @returns undefined while there is more to read.
   * @throws ShiplogError `store-failed`.
   */
  checkRows(): Promise<RowsCheck | undefined>;

  /**
   * Brings what is applied into the database file and syncs it. May overlap with `apply`.
   * @returns the position that now survives a crash without the log, or undefined where a reader
   * kept the checkpoint from reaching it: try later.
   */
  checkpoint(): Promise<LogPoint | undefined>;

  /**
   * Writes a consistent copy to `path`, which must not exist. The copy is of the applied position when the
   * call was made or of a later one: the result says which. It is not synced: it is of no use to another
   * process.
   */
  exportSnapshot(path: string): Promise<SnapshotFile>;

  /**
   * Starts a digest over the whole table at exactly the position that is applied now. `begun` resolves once
   * the position is pinned: until then the caller must not call `apply`. No checkpoint gets past that
   * position before the digest is made, which takes 20 s for a million rows.
   */
  beginDigest(): { readonly begun: Promise<void>; readonly digest: Promise<TableDigest> };

  /** Those under way reject with `overloaded`, unless they are as good as made. */
  endDigests(): void;

  /** Bytes that the table uses of its file: about as many as a snapshot of it takes. */
  sizeBytes(): number;

  /** Bytes of its file that deleted rows have left free. */
  unusedBytes(): number;

  /** Bytes by which the next checkpoint makes its file longer. */
  growthBytes(): number;

  /** Room that the disk had after the last transaction, less `growthBytes`. */
  readonly freeBytes: number;

  /** False where what deletes free stays in the file, until `renew` has moved the table. */
  readonly givesSpaceBack: boolean;

  /**
   * Moves some more rows into a file that gives space back, beside what is applied and read meanwhile. Nobody
   * waits for it longer than some milliseconds. What a failure leaves is the table as it was.
   * @returns whether there is more to move.
   * @throws ShiplogError `store-failed`, DiskFullError: the next call begins again.
   */
  renew(): Promise<boolean>;

  /** Number of rows, by a full count: for humans, not for hot paths. */
  countRows(): Promise<number>;

  /**
   * Keys of what is applied when the call is made, or later, in the order of their bytes.
   * @throws ShiplogError `store-failed`.
   */
  keyPage(request: KeyPageRequest): Promise<KeyPage>;

  /**
   * How many keys there are in the range, counted one by one.
   * @throws ShiplogError `store-failed`.
   */
  countKeys(range: ListedRange): Promise<{ readonly lsn: number; readonly count: number }>;

  /**
   * The rows whose last write has an LSN above `afterLsn`, in no particular order, by a full scan off the
   * event loop. All of one state: the one that is applied when the first row is asked for, or a later one.
   * Memory is bounded by a page of rows. Checkpoints can't get past that state while rows are left to
   * read, so whoever asks reads on, or leaves the loop.
   * @throws ShiplogError `store-failed`.
   */
  rowsAfter(afterLsn: number): AsyncIterable<KeyedRow>;

  /**
   * Makes a copy at `path`, which must not exist, of the applied position when the call was made or of a
   * later one, and opens it. It is not synced: it is of no use to another process. Ends with the store.
   * @throws ShiplogError `store-failed`, DiskFullError.
   */
  copyTable(path: string): Promise<TableCopy>;

  /**
   * Waits for what is under way. Copies and digests may take minutes: a process that ends gives them up, and
   * whoever asked for them hears `stopping`.
   */
  close(options?: { readonly isProcessEnding: boolean }): Promise<void>;
}
