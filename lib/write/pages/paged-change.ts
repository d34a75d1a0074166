/**
 * Works out what a request would change, so that the primary can validate it before the commit. This includes
 * the pages that large collections gain and lose. Comparing their trees is costly, so it is done on demand
 * and cached.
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
  /** The net growth of keys and values, or 0 if they shrink. */
  readonly addedBytes: number;
  /** The size of pages uploaded ahead of their root. They count as `addedBytes` when it is written. */
  readonly aheadBytes: number;
}

interface Row {
  readonly value: Value;
  readonly expiresAtMs?: number | null | undefined;
}

/** The rows before the request. An expired row exists until it is deleted. */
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
   * @param walkedTree one collection's pages, if the caller has already listed them.
   * @param freedBytes the bytes freed by staged deletes, which are not in `operations`.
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

  /** The written keys, without those of pages. */
  get writtenKeys(): Iterable<string> {
    return this.#lastWrites.keys().filter((key) => !isPageKey(key));
  }

  rowAfter(key: string): Row | undefined {
    const last = this.#lastWrites.get(key);
    if (last === undefined) return this.rowBefore(key);
    return last.kind === 'put' ? last : undefined;
  }

  /** Loads no value, because one request may check thousands of pages. */
  existsAfter(key: string): boolean {
    const last = this.#lastWrites.get(key);
    return last === undefined ? this.#existsBefore(key) : last.kind === 'put';
  }

  /** Returns the pages that the collection gains and loses. */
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
   * Returns false if the page is certainly unreferenced after the request. The first call for a collection
   * may read all its index pages.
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
   * Returns the written roots that need no garbage collection: the request deletes every page that it
   * unlinks, and links every page that it writes.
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
   * Measures the request for storage limits. A page counts only while it is referenced, so unlinking it frees
   * its bytes at once, even if it is deleted much later.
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
    // Negative growth is reported as 0, so the remaining pages need not be read once `bytes` reaches 0.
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
