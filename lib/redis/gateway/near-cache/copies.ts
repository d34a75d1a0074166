/**
 * Stores the keys that the gateway caches in its own memory (the near cache), within a size limit.
 *
 * An entry may serve reads only while it has a lease: the primary's promise to invalidate the entry before it
 * writes the key. A new entry has no lease. The gateway then requests one (the code calls this an "offer"),
 * and finally the primary grants it.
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
  /** The key's value and metadata, or undefined if the key does not exist. */
  readonly item: StoredItem | undefined;
  /** False if only the key's metadata (version and expiry time) is present, and not its value. */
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
  /** Called for each cache entry that is invalidated or evicted, with the number of reads that it served. */
  readonly onEnd: (key: string, hits: number) => void;
  /** Called with the keys of entries that are removed from the cache, for any reason. */
  readonly onDrop: (keys: Iterable<string>) => void;
  /** Called with a description of the exceeded limit when cache entries have to be evicted. */
  readonly onLimit: (limit: string) => void;
}

/** The approximate memory overhead of a cache entry, in addition to its key and value. */
const COPY_BYTES = 500;
/** A single entry may use at most this share of the cache's memory. */
const COPY_SHARE_MAX = 1 / 8;
/** The maximum number of cached keys. The primary must track each cached key of every gateway. */
const COPIES_MAX = 100_000;
/**
 * The approximate limit on the total size of the rows that the gateway asks permission to cache in one
 * request. It bounds the work of the primary, which reads each row to confirm that the gateway's copy is
 * current.
 */
const OFFERED_BYTES_MAX = 4 * MIB;
/**
 * The primary sends no invalidation when a key expires. So the gateway checks the TTLs of this many cached
 * keys each time the primary answers its request for invalidations.
 */
const SWEPT_COPIES_MAX = 256;

export class Copies {
  bytes = 0;
  readonly #options: CopiesOptions;
  readonly #copies = new Map<string, Copy>();
  readonly #wantedKeys = new Set<string>();
  readonly #returnedKeys = new Set<string>();
  /**
   * The memory that the primary needs to remember which keys this gateway has cached, so that it can send
   * invalidations.
   */
  #leasedKeyBytes = 0;
  #shareBytes = Infinity;
  #unswept: Iterator<[string, Copy], undefined> | undefined;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#copies.size;
  }

  /**
   * Returns a key's cached row and counts a hit, but only if the primary has granted a lease on the key (a
   * promise to invalidate the entry before the key is written).
   */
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

  /**
   * Returns true if the key has a cache entry. The entry may not be usable yet, because the primary must
   * first agree to report the key's changes.
   */
  has(key: string): boolean {
    return this.#copies.has(key);
  }

  /**
   * Returns the key's version in the cache, or undefined if the key is not cached. The version may be stale
   * if the primary has not yet agreed to report the key's changes (by granting a lease).
   */
  versionOf(key: string): Version | undefined {
    const copy = this.#copies.get(key);
    return copy && (copy.row.item?.position ?? null);
  }

  /**
   * A key may be cached with its metadata but without its value. This method fills in the value from `row`,
   * if `row` is the same version of the key and is small enough to cache.
   * @returns false only if the key is not cached, or is cached in a different version.
   */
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

  /**
   * Adds a row to the cache, or returns false if it is too large. The row can't serve reads until the primary
   * has promised to invalidate it before any write (a cache lease), so this also queues a lease request.
   */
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

  /**
   * Removes a key from the cache. If the gateway has asked the primary for the key's invalidations, its next
   * request for invalidations says that it no longer caches the key.
   */
  giveBack(key: string): void {
    if ((this.#copies.get(key)?.state ?? 'wanted') !== 'wanted') this.#returnedKeys.add(key);
    this.#drop(key);
  }

  /**
   * Evicts the oldest entries until the cache is within its limits. An entry that is marked as used is not
   * evicted yet: it loses the mark, and moves to the end of the eviction order.
   */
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

  /**
   * Dequeues the changes to the cache that the gateway has yet to send to the primary:
   * - `offers`: the newly cached keys, whose writes the primary should report from now on.
   * - `returns`: the keys that are no longer cached, whose writes it need not report any more.
   */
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
      // The gateway is now asking for permission to cache this key. If it dropped an earlier copy, it may
      // still have an unsent notice that it no longer caches the key. Discard that notice, or the primary
      // would take it as giving up the new permission.
      this.#returnedKeys.delete(key);
    }
    const returns = [...this.#returnedKeys].slice(0, POLL_KEYS_MAX);
    for (const key of returns) this.#returnedKeys.delete(key);
    return { offers, returns };
  }

  /**
   * Updates the gateway's cache as the primary instructs. The keys in `lent` may now be served from the
   * cache. The keys in `recalls` are removed from it.
   * @returns how many of the removed keys the gateway had been allowed to serve.
   */
  apply({ lent, recalls, timeMs, shareBytes = Infinity }: CacheLeaseUpdate): number {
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

  /** Scans the next few entries and removes the expired ones. The primary sends no invalidation on expiry. */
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
