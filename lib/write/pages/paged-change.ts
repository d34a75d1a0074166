/** What one request does to rows and to the trees of their pages. It walks each tree once, and only on demand. */
import type { DataOperation } from '../../protocol/operation.ts';
import {
  type NamedPages,
  type WalkedTree,
  compareHeads,
  hasIndex,
  pagesBeyond,
  pagesOf,
} from '../../protocol/page-walk.ts';
import { isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';

export interface Growth {
  /** How many more bytes the keys and values take after the request than before, or 0 if they take no more. */
  readonly addedBytes: number;
  /** The size of the pages that come ahead of a collection's next head. They count when that head follows. */
  readonly aheadBytes: number;
}

interface Row {
  readonly value: Value;
  readonly expiresAtMs?: number | null | undefined;
}

/** The rows as they are before a request. An expired row still counts. */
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
  readonly #trees = new Map<string, ReturnType<typeof compareHeads>>();
  readonly #pagesAfter = new Map<string, NamedPages>();
  #growth: Growth | undefined;

  /**
   * @param walkedTree a tree of any age, whose subtrees need no second walk.
   * @param freedBytes the size of further rows that the request deletes.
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

  /** The request is atomic, so only its last write of each key counts. */
  get lastWrites(): Iterable<DataOperation> {
    return this.#lastWrites.values();
  }

  /** The keys that the request writes, without pages. */
  get writtenKeys(): Iterable<string> {
    return this.#lastWrites.keys().filter((key) => !isPageKey(key));
  }

  rowAfter(key: string): Row | undefined {
    const last = this.#lastWrites.get(key);
    if (last === undefined) return this.rowBefore(key);
    return last.kind === 'put' ? last : undefined;
  }

  /** Works like `rowAfter`, but reads no value. A new head may name thousands of pages. */
  existsAfter(key: string): boolean {
    const last = this.#lastWrites.get(key);
    return last === undefined ? this.#existsBefore(key) : last.kind === 'put';
  }

  /** Returns the pages that the request adds to a key's tree, and those that it takes out. */
  treeOf(headKey: string): ReturnType<typeof compareHeads> {
    let tree = this.#trees.get(headKey);
    if (tree === undefined) {
      const [before, after] = [this.rowBefore(headKey), this.rowAfter(headKey)];
      const read = (key: string): Value | undefined => (this.rowAfter(key) ?? this.rowBefore(key))?.value;
      tree = compareHeads(headKey, before?.value, after?.value, read);
      this.#trees.set(headKey, tree);
    }
    return tree;
  }

  /**
   * Returns false only if the page's head does not name it after the request. This reads each index page of that head
   * which the walked tree lacks.
   */
  mayName(pageKey: string): boolean {
    const { headKey } = splitPageKey(pageKey);
    const walked = this.#walkedTree?.headKey === headKey ? this.#walkedTree : undefined;
    let pages = this.#pagesAfter.get(headKey);
    if (pages === undefined) {
      const read = (key: string): Value | undefined => this.rowAfter(key)?.value;
      pages = walked ? pagesBeyond(walked, read(headKey), read) : pagesOf(headKey, read(headKey), read);
      this.#pagesAfter.set(headKey, pages);
    }
    return !pages.isComplete || pages.keys.has(pageKey) || walked?.keys.has(pageKey) === true;
  }

  /** Returns the written heads that leave no orphan: the request deletes all pages that they free, and puts no other. */
  tidyHeads(): ReadonlySet<string> {
    const heads = new Set<string>();
    for (const key of this.writtenKeys) {
      if (!hasIndex(this.rowAfter(key)?.value)) continue;
      const { keys, isComplete } = this.treeOf(key).removed;
      if (isComplete && keys.values().every((page) => !this.existsAfter(page))) heads.add(key);
    }
    for (const { key, kind } of this.lastWrites) {
      if (kind !== 'put' || !isPageKey(key)) continue;
      const { headKey } = splitPageKey(key);
      if (heads.has(headKey) && !this.treeOf(headKey).added.keys.has(key)) heads.delete(headKey);
    }
    return heads;
  }

  /** A page counts with the write of the head that names or frees it, whenever the page itself comes or goes. */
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
      const { headKey } = splitPageKey(key);
      if (kind === 'delete' || this.treeOf(headKey).added.keys.has(key)) continue;
      aheadBytes += ownBytes;
    }
    // Weighing a page means reading it, so this ends as soon as the answer is clear.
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
