/**
 * Judges a short run of rows for eviction: which may go, what they weigh, and how old they are.
 *
 * A large collection is judged by its root alone, and weighs as much as the root and the pages that it names.
 * A list or stream without a deadline is probably a job queue, so no bound evicts it.
 * Orphan pages and expired keys weigh nothing, because they are about to be deleted anyway.
 */
import { MIB } from '../../../base/limits.ts';
import type { KeyBounds } from '../../../protocol/key-range.ts';
import { isEvictable } from '../../../protocol/eviction-bound.ts';
import { LOCK_PREFIX } from '../../../protocol/lock-prefix.ts';
import { pagesOf } from '../../../protocol/page-walk.ts';
import { isPageKey, splitPageKey } from '../../../protocol/pages.ts';
import type { Value } from '../../../protocol/value.ts';

export interface EvictionSliceRequest {
  readonly bounds: KeyBounds;
  readonly nowMs: number;
  /** If true, keys without a deadline may go too. */
  readonly evictsAll: boolean;
  /** A key that ends within this time stays. */
  readonly sparedTtlMs: number;
  /** Asks for about one sample for this many evictable bytes. Default: no samples. */
  readonly bytesPerSample?: number;
  /** Asks for the evictable keys that were last written at or before this LSN. Default: none. */
  readonly victimsThroughLsn?: number;
}

export interface Victim {
  readonly key: string;
  readonly lsn: number;
  /** This includes the pages. */
  readonly bytes: number;
  readonly pageKeys: readonly string[];
}

/** Stands for `bytes` of evictable keys that were written at about `lsn`. */
export type AgeSample = readonly [lsn: number, bytes: number];

export interface EvictionSlice {
  readonly evictableBytes: number;
  /** The bytes of the live keys that may not go. */
  readonly sparedBytes: number;
  /** The part of `sparedBytes` that stays only because it ends soon. */
  readonly shortLivedBytes: number;
  readonly samples: readonly AgeSample[];
  readonly victims: readonly Victim[];
  /** The key after which the next slice begins, or undefined at the end of the range. */
  readonly next: string | undefined;
}

/** `isQueue` is 1 for a list or stream without a deadline. Only a request with `evictsAll` needs it. */
export type AgedRow = readonly [
  key: string,
  bytes: number,
  lsn: number,
  expiresAtMs: number | null,
  isQueue?: number,
];

/** A key with its pages. */
interface Entry {
  readonly key: string;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  readonly isQueue: boolean;
  readonly pageKeys: string[];
  bytes: number;
  /** The keys of the pages that the value names. They are looked up when the first page turns up. */
  named?: ReadonlySet<string>;
}

const SLICE_ROWS = 4_096;
/** SQLite stores an LSN behind its value, so a large value takes longer to pass. */
const SLICE_BYTES = 8 * MIB;
/** The fractions of its multiples are spread evenly, whatever the rhythm of the writes. */
const GOLDEN_RATIO = 0.6180339887498949;

/**
 * Takes one slice from the start of `rows`, which must be in key order. A slice does not end within a collection.
 * @param valueOf reads a value from the same state of the table as `rows`.
 */
export function evictionSliceOf(
  rows: Iterable<AgedRow>,
  valueOf: (key: string) => Value | undefined,
  request: EvictionSliceRequest,
): EvictionSlice {
  const entries = new Map<string, Entry>();
  let rowsRead = 0;
  let bytesRead = 0;
  let lastKey: string | undefined;
  for (const [key, bytes, lsn, expiresAtMs, isQueue] of rows) {
    const isPage = isPageKey(key);
    const root = isPage ? entries.get(splitPageKey(key).rootKey) : undefined;
    if (root === undefined && (rowsRead >= SLICE_ROWS || bytesRead >= SLICE_BYTES)) {
      return { ...judge(entries.values(), request), next: lastKey };
    }
    if (!isPage) entries.set(key, { key, lsn, expiresAtMs, isQueue: isQueue === 1, bytes, pageKeys: [] });
    if (root !== undefined && (root.named ??= pagesOf(root.key, valueOf(root.key), valueOf).keys).has(key)) {
      root.pageKeys.push(key);
      root.bytes += bytes;
    }
    rowsRead += 1;
    bytesRead += bytes;
    lastKey = key;
  }
  return { ...judge(entries.values(), request), next: undefined };
}

function judge(entries: Iterable<Entry>, request: EvictionSliceRequest): Omit<EvictionSlice, 'next'> {
  const { nowMs, bytesPerSample = Infinity, victimsThroughLsn = 0 } = request;
  const samples: AgeSample[] = [];
  const victims: Victim[] = [];
  let evictableBytes = 0;
  let sparedBytes = 0;
  let shortLivedBytes = 0;
  for (const { key, lsn, expiresAtMs, isQueue, bytes, pageKeys } of entries) {
    if (expiresAtMs !== null && expiresAtMs <= nowMs) continue;
    if (isQueue || !isEvictable(request, key, expiresAtMs === null ? undefined : expiresAtMs - nowMs)) {
      sparedBytes += bytes;
      if (expiresAtMs !== null && !key.startsWith(LOCK_PREFIX)) shortLivedBytes += bytes;
      continue;
    }
    evictableBytes += bytes;
    if ((lsn * GOLDEN_RATIO) % 1 < bytes / bytesPerSample) {
      samples.push([lsn, Math.max(bytes, bytesPerSample)]);
    }
    if (lsn <= victimsThroughLsn) victims.push({ key, lsn, bytes, pageKeys });
  }
  return { evictableBytes, sparedBytes, shortLivedBytes, samples, victims };
}
