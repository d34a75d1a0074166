/** Gives one transaction the unchanged leaves of a sorted set in rank order: from the cache, or else from their pages. */
import type { Branch, PageTree } from './page-tree.ts';
import { type LeafScores, type ScoreCache, type SortedLeaf, sortedLeafOf } from './score-cache.ts';
import { type SortedRun, compareScored } from './sorted-run.ts';
import type { Members } from './stored-value.ts';

type Leaf = Branch<Members>;

/** Leaves are read in batches, so that even an evaluation that runs into a limit on its reads adds to the cache. */
const BATCH_LEAVES = 128;

export class SortedLeaves {
  readonly #tree: PageTree<Members>;
  readonly #cache: ScoreCache | undefined;
  readonly #storedKey: string;
  /** The transaction keeps what it has decoded, whatever the cache drops. */
  readonly #decoded = new Map<Leaf, SortedLeaf>();

  constructor(tree: PageTree<Members>, storedKey: string) {
    this.#tree = tree;
    this.#cache = tree.cache;
    this.#storedKey = storedKey;
  }

  /** Returns undefined if a page is missing. */
  scoresOf(leaves: readonly Leaf[]): LeafScores[] | undefined {
    return this.#lookUp(leaves, (leaf) => this.#decoded.get(leaf) ?? this.#cache?.scoresOf(leaf.ref!.id));
  }

  /** Returns undefined if a page is missing. */
  runsOf(leaves: readonly Leaf[]): SortedRun[] | undefined {
    return this.#lookUp(
      leaves,
      (leaf) => this.#decoded.get(leaf)?.run ?? this.#cache?.runOf(leaf.ref!.id, this.#storedKey),
    );
  }

  /** All hits are taken first. Otherwise, in a set that exceeds the cache, each miss would evict the next hit. */
  #lookUp<Found>(leaves: readonly Leaf[], find: (leaf: Leaf) => Found | undefined): Found[] | undefined {
    const hits = leaves.map(find);
    const missed = leaves.filter((_, index) => hits[index] === undefined);
    return this.#decode(missed) ? hits.map((hit, index) => hit ?? find(leaves[index]!)!) : undefined;
  }

  #decode(leaves: readonly Leaf[]): boolean {
    // A command that looks at one leaf often changes it next.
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
