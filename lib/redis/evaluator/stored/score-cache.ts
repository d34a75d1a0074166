/**
 * Caches the decoded pages of sorted sets between evaluations. A page's id is the hash of its content, so
 * entries never become stale.
 *
 * A large set's member names may take 64 MiB, which is too much to cache. Its scores are small enough, so
 * they are cached separately, where names can't evict them. From the scores, a query such as ZRANGE can tell
 * which pages contain its result, and decodes only those.
 */
import type { MemberLine } from './member-lines.ts';
import type { Index, PageRef } from './page-refs.ts';
import { type Scored, SortedRun } from './sorted-run.ts';
import { BoundedCache } from './bounded-cache.ts';

export interface LeafScores {
  /** The scores of the leaf's members, in ascending order. */
  readonly scores: Float64Array;
  /** The leaf's first and last member. They let a query skip leaves even if many start at one score. */
  readonly lowest: Scored;
  readonly highest: Scored;
}

export interface SortedLeaf extends LeafScores {
  readonly run: SortedRun;
}

/**
 * Keep these small in the main thread. An expensive command is detected by its many cache misses, so with a
 * large cache it would stay there, and stall other clients.
 */
export interface ScoreCacheSizes {
  readonly indexBytes: number;
  readonly scoreBytes: number;
  readonly nameBytes: number;
  /**
   * For the lines of recently written leaves. Leave it unset (off) in the main thread, where a member's name
   * may be a slice of a connection's input, and would keep all of it in memory.
   */
  readonly lineBytes?: number;
}

/** The estimated memory overhead per cached leaf and per index entry, in addition to scores and names. */
const OVERHEAD_BYTES = 400;
const LINE_BYTES = 250;

export class ScoreCache {
  readonly #indexes: BoundedCache<string, Index>;
  readonly #lines: BoundedCache<string, readonly MemberLine[]>;
  readonly #scores: BoundedCache<string, LeafScores>;
  readonly #runs: BoundedCache<string, { readonly owner: string; readonly run: SortedRun }>;

  constructor({ indexBytes, scoreBytes, nameBytes, lineBytes = 0 }: ScoreCacheSizes) {
    this.#indexes = new BoundedCache(() => indexBytes);
    this.#lines = new BoundedCache(() => lineBytes);
    this.#runs = new BoundedCache(() => nameBytes);
    // A leaf's run shares its array of scores, so freeing that array takes evicting both.
    this.#scores = new BoundedCache(
      () => scoreBytes,
      (_, id) => this.#runs.delete(id),
    );
  }

  indexOf(id: string): Index | undefined {
    return this.#indexes.get(id);
  }

  addIndex(id: string, index: Index): void {
    this.#indexes.add(id, index, index.refs.length * OVERHEAD_BYTES);
  }

  /** Returns the encoded members of a leaf page, if this thread has written the page recently. */
  linesOf(id: string): readonly MemberLine[] | undefined {
    return this.#lines.get(id);
  }

  addLines({ id, bytes }: PageRef, lines: readonly MemberLine[]): void {
    this.#lines.add(id, lines, 2 * bytes + lines.length * LINE_BYTES);
  }

  scoresOf(id: string): LeafScores | undefined {
    return this.#scores.get(id);
  }

  /**
   * @param owner the sorted set's stored key. A leaf that was cached for another key is not returned, because
   * the client may have no permission to read it.
   */
  runOf(id: string, owner: string): SortedRun | undefined {
    const entry = this.#runs.get(id);
    return entry?.owner === owner ? entry.run : undefined;
  }

  addLeaf(id: string, owner: string, { scores, lowest, highest, run }: SortedLeaf): void {
    const scoreBytes = scores.byteLength + lowest[0].length + highest[0].length + OVERHEAD_BYTES;
    this.#scores.add(id, { scores, lowest, highest }, scoreBytes);
    // Copy the key, which may be a slice of a connection's input.
    this.#runs.add(
      id,
      { owner: Buffer.from(owner).toString(), run },
      run.nameBytes + owner.length + OVERHEAD_BYTES,
    );
  }
}

/** Builds the cached form of a sorted set's leaf page. `members` must be in rank order. */
export function sortedLeafOf(members: readonly Scored[]): SortedLeaf {
  const run = new SortedRun(members);
  return { scores: run.scores, lowest: members[0]!, highest: members.at(-1)!, run };
}
