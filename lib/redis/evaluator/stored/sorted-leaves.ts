/** Decodes the unchanged leaves of a sorted set, sorts their members by score, and caches the result. */
import type { Branch, PageTree } from './page-tree.ts';
import { type LeafScores, type ScoreCache, type SortedLeaf, sortedLeafOf } from './score-cache.ts';
import { type SortedRun, compareScored } from './sorted-run.ts';
import type { Members } from './stored-value.ts';

type Leaf = Branch<Members>;

/** Leaves are read and cached in batches, so that even an aborted command makes progress for the next. */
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

  /** Returns the sorted run of each leaf, or undefined if a page has not been fetched. */
  runsOf(leaves: readonly Leaf[]): SortedRun[] | undefined {
    return this.#lookUp(
      leaves,
      (leaf) => this.#decoded.get(leaf)?.run ?? this.#cache?.runOf(leaf.ref!.id, this.#storedKey),
    );
  }

  /** Collects all cache hits first, because decoding the other leaves could evict them. */
  #lookUp<Found>(leaves: readonly Leaf[], find: (leaf: Leaf) => Found | undefined): Found[] | undefined {
    const hits = leaves.map(find);
    const missed = leaves.filter((_, index) => hits[index] === undefined);
    return this.#decode(missed) ? hits.map((hit, index) => hit ?? find(leaves[index]!)!) : undefined;
  }

  #decode(leaves: readonly Leaf[]): boolean {
    // A command that needs one leaf often changes it next, as ZPOPMIN does, so keep it decoded in the tree.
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
