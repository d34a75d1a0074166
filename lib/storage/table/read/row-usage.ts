/**
 * Sums up rows by folder in the order in which they are stored. For a prefix that holds much of the table, this
 * saves a random read for each key. In return, no folder or collection is complete before the last row.
 */
import { LIMITS } from '../../../base/limits.ts';
import { compareKeys } from '../../../protocol/key-order.ts';
import { foldedKey } from '../../../protocol/key-range.ts';
import { isPageKey, splitPageKey } from '../../../protocol/pages.ts';
import type { KeySize, Usage } from '../../../protocol/usage-document.ts';
import { NO_USAGE, type UsageSlice, type UsageSliceRequest, addUsage } from './usage-slice.ts';

/** The rows that are left to read. Rows that are added after the first slice lie beyond them. */
export interface RowRange {
  readonly fromRowId: number;
  readonly throughRowId: number;
}

export interface RowUsageRequest extends UsageSliceRequest {
  /** Undefined for the first slice. */
  readonly rows: RowRange | undefined;
}

export interface RowSums {
  readonly folders: ReadonlyMap<string, Usage>;
  readonly direct: Usage;
  /** The largest keys, without their pages. */
  readonly largestKeys: readonly KeySize[];
  /** The bytes of the pages that were read, by the key of their root. */
  readonly pageBytes: ReadonlyMap<string, number>;
}

export interface RowUsageSlice extends RowSums {
  /** The bytes of each root in `pageBytes` that exists under the prefix. */
  readonly rootBytes: ReadonlyMap<string, number>;
  readonly next: RowRange | undefined;
}

export class RowUsage implements RowSums {
  readonly folders = new Map<string, Usage>();
  direct = NO_USAGE;
  readonly largestKeys: KeySize[] = [];
  readonly pageBytes = new Map<string, number>();
  readonly #rootBytes = new Map<string, number>();

  /** The memory in use is proportional to this number. */
  get entryCount(): number {
    return this.folders.size + this.pageBytes.size;
  }

  addRow(key: string, bytes: number, isPermanent: boolean, { prefix, delimiter }: UsageSliceRequest): void {
    const isPage = isPageKey(key);
    const ownerKey = isPage ? splitPageKey(key).rootKey : key;
    const keys = isPage ? 0 : 1;
    const usage = {
      keys,
      bytes,
      permanentKeys: isPermanent ? keys : 0,
      permanentBytes: isPermanent ? bytes : 0,
    };
    this.#addUsage(foldedKey(ownerKey, prefix, delimiter), usage);
    if (isPage) this.#addPages(ownerKey, bytes);
    else this.#addKey({ key, bytes });
  }

  addSlice({ folders, direct, largestKeys, pageBytes, rootBytes }: RowUsageSlice): void {
    for (const [folder, usage] of folders) this.#addUsage(folder, usage);
    this.#addUsage(undefined, direct);
    for (const size of largestKeys) this.#addKey(size);
    for (const [key, bytes] of pageBytes) this.#addPages(key, bytes);
    for (const [key, bytes] of rootBytes) this.#rootBytes.set(key, bytes);
  }

  /** Returns what a single slice in key order would hold. */
  finish(): UsageSlice {
    for (const [key, bytes] of this.#rootBytes) {
      this.#addKey({ key, bytes: bytes + this.pageBytes.get(key)! });
    }
    const folders = [...this.folders]
      .map(([prefix, usage]) => ({ prefix, ...usage }))
      .sort((one, other) => compareKeys(one.prefix, other.prefix));
    return { folders, direct: this.direct, largestKeys: this.largestKeys, next: undefined };
  }

  #addUsage(folder: string | undefined, usage: Usage): void {
    if (folder === undefined) this.direct = addUsage(this.direct, usage);
    else this.folders.set(folder, addUsage(this.folders.get(folder) ?? NO_USAGE, usage));
  }

  #addPages(rootKey: string, bytes: number): void {
    this.pageBytes.set(rootKey, (this.pageBytes.get(rootKey) ?? 0) + bytes);
  }

  /** A key that is listed already gets its new size. */
  #addKey(size: KeySize): void {
    const largest = this.largestKeys;
    if (largest.length === LIMITS.usageKeys && compareSizes(size, largest.at(-1)!) >= 0) return;
    const listed = largest.findIndex(({ key }) => key === size.key);
    largest[listed === -1 ? Math.min(largest.length, LIMITS.usageKeys - 1) : listed] = size;
    largest.sort(compareSizes);
  }
}

function compareSizes(one: KeySize, other: KeySize): number {
  return other.bytes - one.bytes || compareKeys(one.key, other.key);
}
