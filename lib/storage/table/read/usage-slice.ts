/** Sums up a short run of rows by folder. `GET /usage` reads a prefix in such slices. */
import { LIMITS, MIB } from '../../../base/limits.ts';
import { type KeyBounds, foldedKey } from '../../../protocol/key-range.ts';
import type { FolderUsage, KeySize, Usage } from '../../../protocol/usage-document.ts';
import { isPageKey, splitPageKey } from '../../../protocol/pages.ts';

export interface UsageSliceRequest {
  readonly bounds: KeyBounds;
  readonly prefix: string;
  readonly delimiter: string;
  /** Keys that have expired by this time are left out. */
  readonly nowMs: number;
}

export interface UsageSlice {
  /** The folders in key order. The last one may go on in the next slice. */
  readonly folders: readonly FolderUsage[];
  readonly direct: Usage;
  readonly largestKeys: readonly KeySize[];
  /** The key after which the next slice begins, or undefined at the end of the range. */
  readonly next: string | undefined;
}

export type SizedRow = readonly [key: string, bytes: number, expiresAtMs: number | null];

export const NO_USAGE: Usage = { keys: 0, bytes: 0, permanentKeys: 0, permanentBytes: 0 };

const SLICE_ROWS_MAX = 1_024;
/** SQLite stores a deadline behind its value, so a large value takes longer to pass. */
const SLICE_BYTES_MAX = 4 * MIB;

/** Takes one slice from the start of `rows`, which must be in key order. A slice does not end within a collection. */
export function usageSliceOf(
  rows: Iterable<SizedRow>,
  { prefix, delimiter, nowMs }: UsageSliceRequest,
): UsageSlice {
  const usages = new Map<string, Usage>();
  /** The size of each key, with its pages. */
  const sizes = new Map<string, number>();
  let direct = NO_USAGE;
  let lastKey: string | undefined;
  let next: string | undefined;
  let rowsRead = 0;
  let bytesRead = 0;
  for (const [key, bytes, expiresAtMs] of rows) {
    // A page does not count as a key. Its bytes count towards its collection's key, and that key's folder.
    const isPage = isPageKey(key);
    const ownerKey = isPage ? splitPageKey(key).rootKey : key;
    if ((rowsRead >= SLICE_ROWS_MAX || bytesRead >= SLICE_BYTES_MAX) && !sizes.has(ownerKey)) {
      next = lastKey;
      break;
    }
    if (expiresAtMs === null || expiresAtMs > nowMs) {
      const keys = isPage ? 0 : 1;
      const permanent = expiresAtMs === null ? 1 : 0;
      const usage = { keys, bytes, permanentKeys: permanent * keys, permanentBytes: permanent * bytes };
      const folder = foldedKey(ownerKey, prefix, delimiter);
      if (folder === undefined) direct = addUsage(direct, usage);
      else usages.set(folder, addUsage(usages.get(folder) ?? NO_USAGE, usage));
      if (!isPage || sizes.has(ownerKey)) sizes.set(ownerKey, (sizes.get(ownerKey) ?? 0) + bytes);
    }
    rowsRead += 1;
    bytesRead += bytes;
    lastKey = key;
  }
  const largestKeys: KeySize[] = [];
  for (const [key, bytes] of sizes) keepLargest(largestKeys, { key, bytes }, LIMITS.usageKeys);
  const folders = [...usages].map(([folder, usage]) => ({ prefix: folder, ...usage }));
  return { folders, direct, largestKeys, next };
}

export function addUsage(one: Usage, other: Usage): Usage {
  return {
    keys: one.keys + other.keys,
    bytes: one.bytes + other.bytes,
    permanentKeys: one.permanentKeys + other.permanentKeys,
    permanentBytes: one.permanentBytes + other.permanentBytes,
  };
}

/**
 * Inserts an item into a list that has the largest first. Among equals, the earlier item stays ahead.
 * @returns the item for which the list has no room, if any.
 */
export function keepLargest<Item extends { readonly bytes: number }>(
  largest: Item[],
  item: Item,
  countMax: number,
): Item | undefined {
  const index = largest.findLastIndex(({ bytes }) => bytes >= item.bytes) + 1;
  if (index === countMax) return item;
  largest.splice(index, 0, item);
  return largest.length > countMax ? largest.pop() : undefined;
}
