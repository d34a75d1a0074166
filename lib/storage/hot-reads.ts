/** Gives the GET path access to cached rows without allocating a string or an object. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { TimeOfDay } from './table/expiry/time-of-day.ts';

/** An entry of the row cache. It is valid only until the next call of the cache. */
export interface CachedRow {
  /** True if the entry records that the key does not exist. */
  readonly isAbsent: boolean;
  /** True if the value is not UTF-8. */
  readonly isBinary: boolean;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  /** The memory that has the value, among others. */
  readonly bytes: Buffer;
  readonly valueStart: number;
  readonly valueEnd: number;
}

export interface CachedRows {
  /** Looks up the key `source[start, end)`. Returns undefined on a cache miss, or if the row has expired. */
  find(source: Uint8Array, start: number, end: number): CachedRow | undefined;
  /**
   * Loads the rows of `count` keys into the processor's cache, to speed up `find`.
   * @param keys the keys' bytes, back to back.
   * @param ends the boundaries between the keys: key `i` starts at `ends[i]` and ends before `ends[i + 1]`.
   */
  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void;
}

/** The parts of the storage engine that a GET handler needs in order to respond from the row cache. */
export interface HotReads {
  readonly rows: CachedRows;
  readonly history: EpochHistory;
  readonly timeOfDay: Pick<TimeOfDay, 'shownDeadline'>;
  readonly visibleLsn: number;
  /** See `Store.prefetch`. */
  prefetchFromDisk(keys: readonly string[]): Promise<void> | undefined;
  /** Counts one read for the node's statistics. */
  noteRead(): void;
}
