/**
 * Describes how one request changes rows, and the page trees of large collections. Each tree is traversed
 * only on demand, and the result is cached.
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
   * The size of the written pages that no root references yet. They count towards `addedBytes` in the later
   * request that writes their collection's root.
   */
  readonly aheadBytes: number;
}

interface Row {
  readonly value: Value;
  readonly expiresAtMs?: number | null | undefined;
}

/**
 * Reads the rows as they are before the request, including rows that have expired but are not deleted yet.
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
   * @param walkedTree an earlier traversal of a collection's pages, whose subtrees need not be read again.
   * @param freedBytes the size of the rows that the request deletes in addition to `operations`.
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

  /** Returns the pages that the request adds to a key's tree, and those that it takes out. */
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
   * Returns false only if the page is certainly unreferenced after the request. This reads all index pages of
   * its collection, except those that `walkedTree` covers.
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
   * Returns the written collections that need no garbage collection: the request deletes every page that they
   * stop referencing, and writes only pages that they start to reference.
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
   * Returns how much data the request adds. A collection's page counts when the root starts or stops
   * referencing it, not when the page itself is written or deleted.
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
    // Getting a freed page's size means reading the page, so stop once it is clear that the request adds no
    // data.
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
