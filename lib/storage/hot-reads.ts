/** Gives the GET path access to cached rows without allocating a string or an object. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { TimeOfDay } from './table/time-of-day.ts';

/**
 * Read access to the row cache. `find` returns a row's offset in the cache, which the other
 * methods take. The offset is valid only until the next `find` or the end of this event loop turn.
 */
export interface CachedRows {
  /** The cached keys and values. */
  readonly bytes: Buffer;
  /**
   * Looks up a key whose bytes are in `source`, from `start` up to but excluding `end`.
   * @returns the row's offset in the cache, or undefined on a cache miss.
   */
  find(source: Uint8Array, start: number, end: number): number | undefined;
  /**
   * Loads the rows of `count` keys into the processor's cache, to speed up `find`.
   * @param keys the keys' bytes, back to back.
   * @param ends the boundaries between the keys: key `i` starts at `ends[i]` and ends before `ends[i + 1]`.
   */
  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void;
  /** Returns true if the cache entry records that the key does not exist. */
  isAbsentAt(offset: number): boolean;
  /** Returns true if the row's value is not UTF-8. */
  isBinaryAt(offset: number): boolean;
  /** Returns the LSN of the row's last write. */
  lsnAt(offset: number): number;
  /** Returns the time at which the cached row expires, or null if it never expires. */
  expiresAtMsAt(offset: number): number | null;
  valueStartAt(offset: number): number;
  valueEndAt(offset: number): number;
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
