/**
 * Provides the unchanged leaf pages of a sorted set, each sorted by rank. It decodes only the leaves that are
 * not cached.
 */
import type { Branch, PageTree } from './page-tree.ts';
import { type LeafScores, type ScoreCache, type SortedLeaf, sortedLeafOf } from './score-cache.ts';
import { type SortedRun, compareScored } from './sorted-run.ts';
import type { Members } from './stored-value.ts';

type Leaf = Branch<Members>;

/**
 * A sorted set's leaf pages are read and cached this many at a time. If a command exceeds a read limit
 * partway through, the pages read so far are then already cached for later commands.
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
   * Looks up all the leaf pages in the cache first, and only then decodes and caches the missing ones. If the
   * sorted set is larger than the cache, caching a page earlier could evict one that is yet to be looked up.
   */
  #lookUp<Found>(leaves: readonly Leaf[], find: (leaf: Leaf) => Found | undefined): Found[] | undefined {
    const hits = leaves.map(find);
    const missed = leaves.filter((_, index) => hits[index] === undefined);
    return this.#decode(missed) ? hits.map((hit, index) => hit ?? find(leaves[index]!)!) : undefined;
  }

  #decode(leaves: readonly Leaf[]): boolean {
    // If only one leaf page is read, keep it decoded, because the command is likely to change it next.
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
