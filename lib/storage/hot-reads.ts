/** Reads of cached rows that allocate neither a string nor an object. */
import type { EpochHistory } from '../protocol/epoch-history.ts';

/**
 * Rows in memory, found by the bytes of their keys. What a place says is valid until the next `find`, and
 * within this turn.
 */
export interface CachedRows {
  /** Keys and values, UTF-8. */
  readonly bytes: Buffer;
  /** @returns the place of the row whose key is `source[start, end)`; undefined where it has to be read. */
  find(source: Uint8Array, start: number, end: number): number | undefined;
  /**
   * Brings the rows of `count` keys into the processor's cache, for `find`. Key `i` is
   * `keys[ends[i], ends[i + 1])`.
   */
  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void;
  /** There is no such key. */
  isAbsentAt(place: number): boolean;
  /** LSN of the row's last write. */
  lsnAt(place: number): number;
  /** Null where the row never expires. */
  expiresAtMsAt(place: number): number | null;
  valueStartAt(place: number): number;
  valueEndAt(place: number): number;
}

/** What a read is answered with, without a string or an object in between. */
export interface HotReads {
  readonly rows: CachedRows;
  readonly history: EpochHistory;
  readonly visibleLsn: number;
  /** Counts a read that was answered. */
  noteRead(): void;
}
