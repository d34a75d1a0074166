/**
 * Caches the decoded pages of sorted sets between evaluations. A page's id is the hash of its content, so
 * entries never become stale.
 *
 * Scores and member names have separate size limits. The names of one set may take 64 MiB, but its scores
 * always fit in the cache. With the scores cached, a query decodes only the leaves that contain its result.
 */
import { LruCache } from '../../base/lru-cache.ts';
import type { MemberLine } from './member-lines.ts';
import type { Index, PageRef } from './page-refs.ts';
import { type Scored, SortedRun } from './sorted-run.ts';

export interface LeafScores {
  /** The scores of the leaf's members, in ascending order. */
  readonly scores: Float64Array;
  /**
   * The leaf's first and last member by rank. Their names break ties between leaves that start or end with
   * equal scores.
   */
  readonly lowest: Scored;
  readonly highest: Scored;
}

export interface SortedLeaf extends LeafScores {
  readonly run: SortedRun;
}

/**
 * The size limits of a `ScoreCache`. Keep them small in the main thread, which moves a command to a worker
 * thread if the command reads too many pages. Cache hits don't count as reads, so a large cache would let an
 * expensive command block the main thread.
 */
export interface ScoreCacheSizes {
  readonly indexBytes: number;
  readonly scoreBytes: number;
  readonly nameBytes: number;
  /**
   * The size limit for caching the encoded members of recently written leaf pages. Set it only in worker
   * threads. In the main thread, a member's name may be a substring of a connection's input, and caching the
   * name would keep all that input in memory.
   */
  readonly lineBytes?: number;
}

/** The estimated memory overhead per cached leaf and per index entry, in addition to scores and names. */
const OVERHEAD_BYTES = 400;
const LINE_BYTES = 250;

export class ScoreCache {
  readonly #indexes: LruCache<string, Index>;
  readonly #lines: LruCache<string, readonly MemberLine[]>;
  readonly #scores: LruCache<string, LeafScores>;
  readonly #runs: LruCache<string, { readonly owner: string; readonly run: SortedRun }>;

  constructor({ indexBytes, scoreBytes, nameBytes, lineBytes = 0 }: ScoreCacheSizes) {
    this.#indexes = new LruCache(() => indexBytes);
    this.#lines = new LruCache(() => lineBytes);
    this.#runs = new LruCache(() => nameBytes);
    // When a leaf page's scores are evicted, evict its members from `#runs` too. They reference the same
    // array of scores, so its memory would otherwise not be freed.
    this.#scores = new LruCache(
      () => scoreBytes,
      (_, id) => this.#runs.delete(id),
    );
  }

  indexOf(id: string): Index | undefined {
    return this.#indexes.get(id);
  }

  addIndex(id: string, index: Index): void {
    this.#indexes.set(id, index, index.refs.length * OVERHEAD_BYTES);
  }

  /** Returns the encoded members of a leaf page, if this thread has written the page recently. */
  linesOf(id: string): readonly MemberLine[] | undefined {
    return this.#lines.get(id);
  }

  addLines({ id, bytes }: PageRef, lines: readonly MemberLine[]): void {
    this.#lines.set(id, lines, 2 * bytes + lines.length * LINE_BYTES);
  }

  scoresOf(id: string): LeafScores | undefined {
    return this.#scores.get(id);
  }

  /**
   * Returns a cached leaf's members in rank order.
   * @param owner the sorted set's stored key. It must match the cached entry, so that a client can't read
   *   members of a key that its access token does not cover.
   */
  runOf(id: string, owner: string): SortedRun | undefined {
    const entry = this.#runs.get(id);
    return entry?.owner === owner ? entry.run : undefined;
  }

  addLeaf(id: string, owner: string, { scores, lowest, highest, run }: SortedLeaf): void {
    const scoreBytes = scores.byteLength + lowest[0].length + highest[0].length + OVERHEAD_BYTES;
    this.#scores.set(id, { scores, lowest, highest }, scoreBytes);
    // Copy the key. It may be a slice of a connection's input, and would keep all that input in memory.
    this.#runs.set(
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
