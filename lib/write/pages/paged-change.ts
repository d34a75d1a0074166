/**
 * Works out what a write request would change, so that the primary can validate the request before committing
 * it. This includes which pages it adds to or removes from a large collection, which is stored as a tree of
 * pages. Comparing the old and new trees is costly, so it is done only on demand, and the result is cached.
 */
import type { DataOperation } from '../../protocol/operation.ts';
import {
  type NamedPages,
  type WalkedTree,
  compareRoots,
  hasIndex,
  pagesBeyond,
  pagesOf,
} from '../../protocol/page-walk.ts';
import { isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';

export interface Growth {
  /** How many more bytes the keys and values take after the request than before, or 0 if they take no more. */
  readonly addedBytes: number;
  /**
   * The size of the pages that this request uploads in advance. A large write to a collection may first
   * upload its pages, and then attach them to the collection in a final request. Only that final request
   * counts them in `addedBytes`.
   */
  readonly aheadBytes: number;
}

interface Row {
  readonly value: Value;
  readonly expiresAtMs?: number | null | undefined;
}

/**
 * Gives access to the rows in their state before the write request. An expired row counts as existing until
 * it has been deleted.
 */
interface EarlierRows {
  readonly rowBefore: (key: string) => Row | undefined;
  readonly existsBefore: (key: string) => boolean;
}

export class PagedChange {
  readonly rowBefore: EarlierRows['rowBefore'];
  readonly #existsBefore: EarlierRows['existsBefore'];
  readonly #lastWrites: ReadonlyMap<string, DataOperation>;
  readonly #walkedTree: WalkedTree | undefined;
  readonly #freedBytes: number;
  readonly #trees = new Map<string, ReturnType<typeof compareRoots>>();
  readonly #pagesAfter = new Map<string, NamedPages>();
  #growth: Growth | undefined;

  /**
   * @param walkedTree the pages of one large collection, if the caller has already listed them. They then
   *   need not be read again.
   * @param freedBytes the bytes freed by deletes that are not in `operations`. A very large transaction
   *   uploads such deletes in earlier requests.
   */
  constructor(
    operations: readonly DataOperation[],
    { rowBefore, existsBefore }: EarlierRows,
    walkedTree?: WalkedTree,
    freedBytes = 0,
  ) {
    this.#freedBytes = freedBytes;
    this.#walkedTree = walkedTree;
    this.#lastWrites = new Map(operations.map((operation) => [operation.key, operation]));
    this.rowBefore = rowBefore;
    this.#existsBefore = existsBefore;
  }

  /** The request's last write of each key. Earlier writes don't matter, because the request is atomic. */
  get lastWrites(): Iterable<DataOperation> {
    return this.#lastWrites.values();
  }

  /** The keys that the request writes, except for the internal page keys of large collections. */
  get writtenKeys(): Iterable<string> {
    return this.#lastWrites.keys().filter((key) => !isPageKey(key));
  }

  rowAfter(key: string): Row | undefined {
    const last = this.#lastWrites.get(key);
    if (last === undefined) return this.rowBefore(key);
    return last.kind === 'put' ? last : undefined;
  }

  /**
   * Returns whether the key exists after the request. It loads no value, because one request may need this
   * check for thousands of pages.
   */
  existsAfter(key: string): boolean {
    const last = this.#lastWrites.get(key);
    return last === undefined ? this.#existsBefore(key) : last.kind === 'put';
  }

  /**
   * A large collection is stored as a tree of pages. Returns the pages that the request adds to, and removes
   * from, the collection at `rootKey`.
   */
  treeOf(rootKey: string): ReturnType<typeof compareRoots> {
    let tree = this.#trees.get(rootKey);
    if (tree === undefined) {
      const [before, after] = [this.rowBefore(rootKey), this.rowAfter(rootKey)];
      const read = (key: string): Value | undefined => (this.rowAfter(key) ?? this.rowBefore(key))?.value;
      tree = compareRoots(rootKey, before?.value, after?.value, read);
      this.#trees.set(rootKey, tree);
    }
    return tree;
  }

  /**
   * Returns true if a large collection may still reference this page after the request, and false if it
   * certainly does not. The first call for a collection can be slow, because it may read all the collection's
   * index pages.
   */
  mayName(pageKey: string): boolean {
    const { rootKey } = splitPageKey(pageKey);
    const walked = this.#walkedTree?.rootKey === rootKey ? this.#walkedTree : undefined;
    let pages = this.#pagesAfter.get(rootKey);
    if (pages === undefined) {
      const read = (key: string): Value | undefined => this.rowAfter(key)?.value;
      pages = walked ? pagesBeyond(walked, read(rootKey), read) : pagesOf(rootKey, read(rootKey), read);
      this.#pagesAfter.set(rootKey, pages);
    }
    return !pages.isComplete || pages.keys.has(pageKey) || walked?.keys.has(pageKey) === true;
  }

  /**
   * Returns the keys of the large collections that this request writes without leaving unreferenced pages for
   * the garbage collector. That is, the request deletes every page that it unlinks from the collection, and
   * links in every page that it writes.
   */
  tidyRoots(): ReadonlySet<string> {
    const roots = new Set<string>();
    for (const key of this.writtenKeys) {
      if (!hasIndex(this.rowAfter(key)?.value)) continue;
      const { keys, isComplete } = this.treeOf(key).removed;
      if (isComplete && keys.values().every((page) => !this.existsAfter(page))) roots.add(key);
    }
    for (const { key, kind } of this.lastWrites) {
      if (kind !== 'put' || !isPageKey(key)) continue;
      const { rootKey } = splitPageKey(key);
      if (roots.has(rootKey) && !this.treeOf(rootKey).added.keys.has(key)) roots.delete(rootKey);
    }
    return roots;
  }

  /**
   * Returns how many bytes of data the request adds, for checks against storage limits.
   *
   * A page of a large collection counts as data only while the collection references it. So a request that
   * removes the reference frees the page's bytes at once, even if the page is deleted much later. Pages that
   * are uploaded for a later request to reference are reported separately, as `aheadBytes`.
   */
  growth(): Growth {
    return (this.#growth ??= this.#weigh());
  }

  #weigh(): Growth {
    const freedKeys: ReadonlySet<string>[] = [];
    let bytes = -this.#freedBytes;
    let aheadBytes = 0;
    for (const { key, kind } of this.lastWrites) {
      const ownBytes = bytesOf(key, this.rowAfter(key)) - bytesOf(key, this.rowBefore(key));
      if (!isPageKey(key)) {
        const { added, removed } = this.treeOf(key);
        bytes += ownBytes;
        for (const pageKey of added.keys) bytes += bytesOf(pageKey, this.rowAfter(pageKey));
        freedKeys.push(removed.keys);
        continue;
      }
      const { rootKey } = splitPageKey(key);
      if (kind === 'delete' || this.treeOf(rootKey).added.keys.has(key)) continue;
      aheadBytes += ownBytes;
    }
    // Subtract the sizes of the pages that the request removes, to get its net growth. Negative growth is
    // reported as 0, so once `bytes` reaches 0, the remaining pages need not be read.
    for (const key of freedKeys.values().flatMap((keys) => keys)) {
      if (bytes <= 0) break;
      bytes -= bytesOf(key, this.rowBefore(key));
    }
    return { addedBytes: Math.max(0, bytes), aheadBytes };
  }
}

function bytesOf(key: string, row: Row | undefined): number {
  return row === undefined ? 0 : Buffer.byteLength(key) + Buffer.byteLength(row.value);
}
