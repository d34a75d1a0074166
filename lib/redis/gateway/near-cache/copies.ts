/**
 * Stores the near cache's entries (*copies*) within a size limit.
 *
 * A copy serves reads only under a lease: the primary's promise to invalidate it before writing the key. A
 * new copy is `wanted`, becomes `offered` when a poll requests its lease, and `leased` when that is granted.
 */
import { MIB } from '../../../base/limits.ts';
import {
  type CacheLeaseUpdate,
  type CacheLeasePoll,
  type Offer,
  POLL_KEYS_MAX,
  leasedKeyBytesOf,
} from '../../protocol/cache-lease-document.ts';
import type { StoredItem } from '../../evaluator/view/view.ts';

/** The result of reading one key from a node. */
export interface Row {
  /** Undefined if the key does not exist. */
  readonly item: StoredItem | undefined;
  /** False if `item` has only the version and expiry time. */
  readonly hasValue: boolean;
}

/** A key's version: the log position of its last write, or null if the key does not exist. */
export type Version = string | null;

interface Copy {
  row: Row;
  state: 'wanted' | 'offered' | 'leased';
  /** The reference bit for second-chance eviction. A read sets it, and an eviction pass clears it. */
  wasUsed: boolean;
  hits: number;
}

export interface CopiesOptions {
  readonly bytesMax: () => number;
  /** Called for each invalidated or evicted copy, with the number of reads that it served. */
  readonly onEnd: (key: string, hits: number) => void;
  /** Called when copies are removed for any reason. */
  readonly onDrop: (keys: Iterable<string>) => void;
  /** Called with a description of the limit that forces an eviction. */
  readonly onLimit: (limit: string) => void;
}

/** The approximate memory overhead of a copy. */
const COPY_BYTES = 500;
/** The largest share of the cache for a single copy. */
const COPY_SHARE_MAX = 1 / 8;
/** Bounded because the primary must track every copy of every gateway. */
const COPIES_MAX = 100_000;
/** Roughly bounds the offers of one poll, because the primary reads each row to verify it. */
const OFFERED_BYTES_MAX = 4 * MIB;
/** How many copies are checked for expiry after each poll. */
const SWEPT_COPIES_MAX = 256;

export class Copies {
  bytes = 0;
  readonly #options: CopiesOptions;
  readonly #copies = new Map<string, Copy>();
  readonly #wantedKeys = new Set<string>();
  readonly #returnedKeys = new Set<string>();
  /** The memory that the primary needs to track these copies. */
  #leasedKeyBytes = 0;
  #shareBytes = Infinity;
  #unswept: Iterator<[string, Copy], undefined> | undefined;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#copies.size;
  }

  /** Returns a leased copy's row, and counts a hit. */
  get(key: string): Row | undefined {
    const copy = this.#copies.get(key);
    if (copy?.state !== 'leased') return undefined;
    copy.wasUsed = true;
    copy.hits += 1;
    return copy.row;
  }

  /** Like `get`, but does not count a hit or affect eviction. */
  peek(key: string): Row | undefined {
    const copy = this.#copies.get(key);
    return copy?.state === 'leased' ? copy.row : undefined;
  }

  /** Includes copies that are not leased yet. */
  has(key: string): boolean {
    return this.#copies.has(key);
  }

  /** The version may be stale if the copy is not leased yet. */
  versionOf(key: string): Version | undefined {
    const copy = this.#copies.get(key);
    return copy && (copy.row.item?.position ?? null);
  }

  /** Fills in a copy's missing value, if it fits. Returns false if there is no copy of the row's version. */
  complete(key: string, row: Row): boolean {
    const copy = this.#copies.get(key);
    if (copy === undefined || copy.row.item?.position !== row.item?.position) return false;
    if (row.hasValue && !copy.row.hasValue && this.#fits(key, row)) {
      this.bytes += bytesOf(key, row) - bytesOf(key, copy.row);
      copy.row = row;
      this.trim();
    }
    return true;
  }

  /** Adds a copy and queues its offer. Returns false if it is too large. */
  add(key: string, row: Row): boolean {
    if (!this.#fits(key, row)) return false;
    this.giveBack(key);
    this.#copies.set(key, { row, state: 'wanted', wasUsed: true, hits: 0 });
    this.#leasedKeyBytes += leasedKeyBytesOf(key);
    this.#wantedKeys.add(key);
    this.bytes += bytesOf(key, row);
    this.trim();
    return true;
  }

  /** Drops a copy. If it was offered, the next poll returns its lease. */
  giveBack(key: string): void {
    if ((this.#copies.get(key)?.state ?? 'wanted') !== 'wanted') this.#returnedKeys.add(key);
    this.#drop(key);
  }

  /** Evicts by second chance until the cache is within its limits. */
  trim(): void {
    const limit = this.#exceededLimit();
    if (limit === undefined) return;
    this.#options.onLimit(limit);
    for (const [key, copy] of this.#copies) {
      if (copy.wasUsed) {
        copy.wasUsed = false;
        this.#copies.delete(key);
        this.#copies.set(key, copy);
      } else {
        this.giveBack(key);
        this.#options.onEnd(key, copy.hits);
        if (this.#exceededLimit() === undefined) return;
      }
    }
  }

  /** Dequeues the leases that the next poll requests (`offers`) and gives up (`returns`). */
  takeChanges(): Pick<CacheLeasePoll, 'offers' | 'returns'> {
    const offers: Offer[] = [];
    let offeredBytes = 0;
    for (const key of this.#wantedKeys) {
      if (offers.length === POLL_KEYS_MAX || offeredBytes >= OFFERED_BYTES_MAX) break;
      const copy = this.#copies.get(key)!;
      const { item } = copy.row;
      copy.state = 'offered';
      offers.push({ key, position: item?.position ?? null, deadlineMs: item?.deadlineMs ?? null });
      offeredBytes += bytesOf(key, copy.row);
      this.#wantedKeys.delete(key);
      // An unsent return of an earlier copy would give up the new lease.
      this.#returnedKeys.delete(key);
    }
    const returns = [...this.#returnedKeys].slice(0, POLL_KEYS_MAX);
    for (const key of returns) this.#returnedKeys.delete(key);
    return { offers, returns };
  }

  /** Applies the primary's grants and invalidations. Returns how many leased copies were invalidated. */
  apply({ lent, recalls, timeMs, shareBytes }: CacheLeaseUpdate): number {
    this.#shareBytes = shareBytes;
    for (const key of lent) {
      const copy = this.#copies.get(key);
      if (copy?.state === 'offered') copy.state = 'leased';
    }
    const invalidatedCount = recalls.filter((key) => this.#copies.get(key)?.state === 'leased').length;
    for (const key of recalls) {
      const copy = this.#copies.get(key);
      if (copy !== undefined) this.#options.onEnd(key, copy.hits);
      this.#drop(key);
    }
    this.#sweep(timeMs);
    return invalidatedCount;
  }

  clear(): void {
    this.#options.onDrop(this.#copies.keys());
    this.#copies.clear();
    this.#wantedKeys.clear();
    this.#returnedKeys.clear();
    this.bytes = 0;
    this.#leasedKeyBytes = 0;
    this.#shareBytes = Infinity;
    this.#unswept = undefined;
  }

  #exceededLimit(): string | undefined {
    if (this.bytes > this.#options.bytesMax()) return 'it has filled its share of --memory';
    if (this.#copies.size > COPIES_MAX) return `it holds ${COPIES_MAX} keys`;
    return this.#leasedKeyBytes > this.#shareBytes
      ? "it has filled its share of the primary's memory"
      : undefined;
  }

  /** Removes the expired ones among the next few copies. The primary sends no invalidation on expiry. */
  #sweep(timeMs: number): void {
    this.#unswept ??= this.#copies.entries();
    for (let count = 0; count < SWEPT_COPIES_MAX; count += 1) {
      const { done, value } = this.#unswept.next();
      if (done === true) {
        this.#unswept = undefined;
        return;
      }
      const [key, { row }] = value;
      if (timeMs > (row.item?.deadlineMs ?? Infinity)) this.giveBack(key);
    }
  }

  #fits(key: string, row: Row): boolean {
    return bytesOf(key, row) <= COPY_SHARE_MAX * this.#options.bytesMax();
  }

  #drop(key: string): void {
    const copy = this.#copies.get(key);
    if (copy === undefined) return;
    this.#copies.delete(key);
    this.#wantedKeys.delete(key);
    this.bytes -= bytesOf(key, copy.row);
    this.#leasedKeyBytes -= leasedKeyBytesOf(key);
    this.#options.onDrop([key]);
  }
}

function bytesOf(key: string, { item }: Row): number {
  return COPY_BYTES + key.length + (item?.value.length ?? 0);
}
