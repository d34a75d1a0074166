/**
 * Keeps the decoded pages of sorted sets between evaluations. A page's id is the hash of its content, so no entry is
 * ever out of date.
 *
 * Scores and names have separate bounds. The names of a set may take 64 MiB, but its scores always fit, and with those
 * a query has to decode only the leaves that hold its reply.
 */
import { LruCache } from '../../base/lru-cache.ts';
import type { MemberLine } from './member-lines.ts';
import type { Index, PageRef } from './page-refs.ts';
import { type Scored, SortedRun } from './sorted-run.ts';

export interface LeafScores {
  /** The scores rise. */
  readonly scores: Float64Array;
  /** The first and the last member by rank decide between leaves that begin or end with equal scores. */
  readonly lowest: Scored;
  readonly highest: Scored;
}

export interface SortedLeaf extends LeafScores {
  readonly run: SortedRun;
}

/** A main thread recognizes heavy work by the pages that it has to read, so its cache must hold only a few leaves. */
export interface ScoreCacheSizes {
  readonly indexBytes: number;
  readonly scoreBytes: number;
  readonly nameBytes: number;
  /** A main thread caches no lines, because their names may be slices that keep a connection's input alive. */
  readonly lineBytes?: number;
}

/** A leaf, and each entry of an index, cost about this much memory on top of their scores and names. */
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
    // A run refers to its scores, so it would keep them in memory beyond their bound.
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

  /** Returns the lines of a leaf that this thread has written lately. */
  linesOf(id: string): readonly MemberLine[] | undefined {
    return this.#lines.get(id);
  }

  addLines({ id, bytes }: PageRef, lines: readonly MemberLine[]): void {
    this.#lines.set(id, lines, 2 * bytes + lines.length * LINE_BYTES);
  }

  scoresOf(id: string): LeafScores | undefined {
    return this.#scores.get(id);
  }

  /** @param owner the stored key of the set. Names serve only their own key, which the client's token has to cover. */
  runOf(id: string, owner: string): SortedRun | undefined {
    const entry = this.#runs.get(id);
    return entry?.owner === owner ? entry.run : undefined;
  }

  addLeaf(id: string, owner: string, { scores, lowest, highest, run }: SortedLeaf): void {
    const scoreBytes = scores.byteLength + lowest[0].length + highest[0].length + OVERHEAD_BYTES;
    this.#scores.set(id, { scores, lowest, highest }, scoreBytes);
    // The copy does not keep a connection's input alive, of which the key may be a slice.
    this.#runs.set(
      id,
      { owner: Buffer.from(owner).toString(), run },
      run.nameBytes + owner.length + OVERHEAD_BYTES,
    );
  }
}

/** @param members must be in rank order. */
export function sortedLeafOf(members: readonly Scored[]): SortedLeaf {
  const run = new SortedRun(members);
  return { scores: run.scores, lowest: members[0]!, highest: members.at(-1)!, run };
}
