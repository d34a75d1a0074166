/** The reads that a client can request, and their results. */
import type { ShiplogError } from '../base/errors.ts';
import type { ReadLevel } from '../protocol/read-level.ts';
import type { KeyDetail, KeyRange, PageRange } from '../protocol/key-range.ts';
import type { Position } from '../protocol/position.ts';
import type { RowContent } from '../protocol/row.ts';
import type { StepDoubt } from '../protocol/status-document.ts';
import type { ValueSummary } from '../protocol/value-summary.ts';
import type { Value } from '../protocol/value.ts';
import type { HotReads } from '../storage/hot-reads.ts';
import type { StoredKeys, StoredKeysRequest } from '../storage/table/read/scans.ts';
import type { UsageDocument, UsageRequest } from '../protocol/usage-document.ts';
import type { ReadKeys } from '../write/fills/unshown-fills.ts';

export type { ReadKeys };

export interface Reads {
  /** Returns the position of the newest operation that clients can read on this node. */
  visiblePosition(): Position;

  /**
   * Returns the row of a key, or undefined if the key does not exist.
   * @throws ShiplogError `not-ready` while the node has no consistent state.
   */
  read(key: string): ReadResult | undefined;

  /** For a key that `read` does not find, returns a position after which the key has not been written. */
  absentSince(key: string): Position;

  /** Returns direct access to the row cache, or undefined while the node has no consistent state. */
  hotReads(): HotReads | undefined;

  /**
   * Lists one page of keys. The page reflects at least every write that is visible to reads now. If the
   * values are large, it may have fewer than `limit` entries.
   * @throws ShiplogError `position-not-reached` or `disk-full` if the range has so many new writes that it has to
   * wait for SQLite, and SQLite does not catch up. Also `not-ready`.
   */
  listKeys(request: KeyListRequest): Promise<KeyList>;

  /**
   * Lists keys in the order of this node's rows, in which they are cheapest to delete. It may leave out any key.
   * @throws ShiplogError with the same codes as `listKeys`.
   */
  listStoredKeys(request: StoredKeyListRequest): Promise<StoredKeyList>;

  /**
   * Counts the keys in a range, which takes time in proportion to their number.
   * @throws ShiplogError with the same codes as `listKeys`.
   */
  countKeys(range: ShownRange): Promise<KeyCount>;

  /**
   * Sums up the keys under a prefix by folder, which takes time in proportion to their number.
   * @throws ShiplogError `overloaded`, or with the codes of `listKeys`; the signal's reason.
   */
  measureUsage(request: UsageRequest, signal: AbortSignal): Promise<UsageDocument>;

  /**
   * Opens a copy of the rows under `prefix`. It includes at least every write that clients can already read on
   * this node. The export does not block writes.
   * @throws ShiplogError `overloaded`, or the same codes as `listKeys`.
   */
  exportTable(prefix?: string): Promise<TableExport>;

  /**
   * Resolves when clients can read all writes up to `position` on this node. The wait continues across epoch
   * changes.
   * @throws the abort reason if `signal` aborts.
   * @throws ShiplogError with one of these codes:
   * - `position-lost`: a failover discarded the position.
   * - `position-not-reached`: `waitMs` has passed.
   * - `not-ready`: the node has no consistent state.
   */
  waitFor(position: Position, waitMs: number, signal?: AbortSignal): Promise<void>;
}

/** Keeps reads from passing over a write that the primary has answered before its sync: see write/fills/README.md. */
export interface ShownFills {
  /** If this is false, no read has to wait. */
  readonly mayExist: boolean;

  /**
   * Returns undefined if this node shows all fills of these keys. Otherwise the promise resolves when it does.
   * @param asksPrimary makes a replica ask the primary. Otherwise a replica does not wait.
   * @throws ShiplogError `not-in-step`, through the promise, if the primary does not answer in time.
   */
  untilShown(read: ReadKeys, asksPrimary: boolean): Promise<void> | undefined;
}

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

/** Decides whether a node's data is fresh enough for a read, and makes it so on a node that is not in step. */
export interface CurrentReadsApi {
  /** The level of a read that names none. */
  readonly defaultLevel: ReadLevel;
  /** The node renews this only while bounds are asked for. */
  readonly confirmation: LastConfirmation;

  /** Returns whether a read may be answered now. A bound counts as a call of `keepWithin`. */
  mayAnswer(level: ReadLevel): boolean;

  /** Makes the node renew its confirmation for the next 10 s, so that reads with this bound need not wait. */
  keepWithin(boundMs: number): void;

  /** Returns the `not-in-step` error of a node that could not catch up. */
  refusal(): ShiplogError;

  /**
   * Resolves once this node's data is fresh enough for a read that begins now, unless the level is `step`.
   * @returns the primary's answer, or undefined if this node needed none.
   * @throws ShiplogError `not-in-step` after `waitMs`, or `not-ready`.
   */
  untilCurrent(level: ReadLevel, waitMs: number, signal: AbortSignal): Promise<ReadIndex | undefined>;

  /**
   * Resolves once all nodes in step have the last write that a read has shown, so that no later read misses it.
   * @param known the result of `untilCurrent` for that read.
   * @returns the warning for the response, if one remains.
   * @throws the errors of `untilCurrent`.
   */
  untilEverywhere(
    shown: Position,
    known: ReadIndex | undefined,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<StepDoubt | undefined>;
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
