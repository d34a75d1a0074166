/**
 * A large sorted set stores its members in leaf pages, but not in the score order that ZRANGE needs. This
 * module decodes a page, sorts its members, and caches the result. It handles only pages that the running
 * commands have not modified.
 */
import type { Branch, PageTree } from './page-tree.ts';
import { type LeafScores, type ScoreCache, type SortedLeaf, sortedLeafOf } from './score-cache.ts';
import { type SortedRun, compareScored } from './sorted-run.ts';
import type { Members } from './stored-value.ts';

type Leaf = Branch<Members>;

/**
 * A sorted set's leaf pages are read in batches of this size, and each batch is cached at once. So even if a
 * command is aborted for reading too much data, later commands need not read the finished batches again.
 */
const BATCH_LEAVES = 128;

export class SortedLeaves {
  readonly #tree: PageTree<Members>;
  readonly #cache: ScoreCache | undefined;
  readonly #storedKey: string;
  /** The leaves decoded during this evaluation. They stay available even if the shared cache evicts them. */
  readonly #decoded = new Map<Leaf, SortedLeaf>();

  constructor(tree: PageTree<Members>, storedKey: string) {
    this.#tree = tree;
    this.#cache = tree.cache;
    this.#storedKey = storedKey;
  }

  /** Returns the sorted scores of each leaf, or undefined if a page has not been fetched. */
  scoresOf(leaves: readonly Leaf[]): LeafScores[] | undefined {
    return this.#lookUp(leaves, (leaf) => this.#decoded.get(leaf) ?? this.#cache?.scoresOf(leaf.ref!.id));
  }

  /**
   * Returns one sorted run per leaf page: the page's members, ordered by score. Returns undefined if one of
   * the pages has not been fetched from the store yet.
   */
  runsOf(leaves: readonly Leaf[]): SortedRun[] | undefined {
    return this.#lookUp(
      leaves,
      (leaf) => this.#decoded.get(leaf)?.run ?? this.#cache?.runOf(leaf.ref!.id, this.#storedKey),
    );
  }

  /**
   * Returns the result of `find` for each leaf page, or undefined if a page has not been fetched. All cache
   * hits are collected before any other page is decoded. Decoding adds a page to the cache, which could evict
   * a page that this call still needs.
   */
  #lookUp<Found>(leaves: readonly Leaf[], find: (leaf: Leaf) => Found | undefined): Found[] | undefined {
    const hits = leaves.map(find);
    const missed = leaves.filter((_, index) => hits[index] === undefined);
    return this.#decode(missed) ? hits.map((hit, index) => hit ?? find(leaves[index]!)!) : undefined;
  }

  #decode(leaves: readonly Leaf[]): boolean {
    // A command that needs just one page often changes it next, as ZPOPMIN does. So keep the decoded page in
    // the tree, to avoid decoding it again for the change.
    if (leaves.length === 1 && !this.#tree.open(leaves)) return false;
    for (let start = 0; start < leaves.length; start += BATCH_LEAVES) {
      const batch = leaves.slice(start, start + BATCH_LEAVES);
      this.#tree.read(batch).forEach((members, index) => {
        const sorted = sortedLeafOf([...(members as Members<'zset'>)].sort(compareScored));
        this.#decoded.set(batch[index]!, sorted);
        this.#cache?.addLeaf(batch[index]!.ref!.id, this.#storedKey, sorted);
      });
    }
    return leaves.every((leaf) => this.#decoded.has(leaf));
  }
}
