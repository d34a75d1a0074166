/**
 * The members of a sorted set in the order of their ranks, for one transaction.
 *
 * Each member is either in a sorted list, or under an *unread* branch, which is unchanged. A query reads the branches
 * that may hold a part of its answer into the list, and then answers from there. So a transaction sorts each leaf at
 * most once. An index tells the range of a branch's scores, and a `ScoreCache` may know all scores of a leaf.
 */
import type { Bytes } from '../resp/reply.ts';
import { ChunkedList, countBefore } from './chunked-list.ts';
import type { Branch as AnyBranch, PageTree } from './page-tree.ts';
import type { LeafScores, ScoreCache, Scored } from './score-cache.ts';
import type { Members } from './stored-value.ts';

type Branch = AnyBranch<Members>;

/** Both scores belong to the span. */
export interface Span {
  readonly minScore: number;
  readonly maxScore: number;
}

/** Stands for `count` members of a span, behind its first `offset`. A reversed selection begins with the highest. */
export interface Selection {
  readonly span: Span;
  readonly offset: number;
  readonly count: number;
  readonly isReversed: boolean;
}

/** An unread leaf whose scores the cache knows. */
interface KnownLeaf {
  readonly branch: Branch;
  readonly known: LeafScores;
}

export const ALL_SCORES: Span = { minScore: -Infinity, maxScore: Infinity };

/** Each query searches each known leaf anew. After this many queries, reading the leaves once is cheaper. */
const CACHED_QUERIES_MAX = 64;
/** Leaves are read in batches, so that even an evaluation that runs into a limit on its reads adds to the cache. */
const BATCH_LEAVES = 128;

export class ScoreOrder {
  readonly #tree: PageTree<Members>;
  readonly #cache: ScoreCache | undefined;
  #sorted = new ChunkedList<Scored>();
  #unread: readonly Branch[];
  /** The leaves whose members are in the list, and the indexes whose children have taken their place. */
  readonly #read = new Set<Branch>();
  #hasUnreadChanges = true;
  #queryCount = 0;
  /** The number of members that queries have asked for since a page was missing. */
  #missedCount = 0;

  constructor(tree: PageTree<Members>, cache: ScoreCache | undefined) {
    this.#tree = tree;
    this.#cache = cache;
    this.#unread = [tree.root];
  }

  /** Takes note of a change in a leaf. A member that is absent has no score. */
  noteChange(leaf: Branch, name: Bytes, before: number | undefined, after: number | undefined): void {
    if (!this.#read.has(leaf)) {
      this.#hasUnreadChanges = true;
      return;
    }
    if (before !== undefined) this.#sorted.remove(isBelow([name, before]), 1);
    if (after !== undefined) this.#sorted.insert(isBelow([name, after]), [[name, after]]);
  }

  select(selection: Selection): Scored[] {
    const count = Math.min(selection.count, this.#tree.root.count);
    if (count === 0) return [];
    if (this.#missedCount > 0) return this.#readAhead({ ...selection, count });
    const leaves = this.#leavesFor(selection);
    const narrowed = leaves && (leaves.length === 0 ? selection : this.#readSelected(selection, leaves));
    if (narrowed !== undefined) return this.#sliceOf(narrowed);
    this.#missedCount = count;
    return [];
  }

  /** A branch that lies within the span as a whole is not read. */
  count(span: Span): number {
    if (this.#missedCount > 0) return 0;
    const isWithin = ({ ref }: Branch): boolean => has(span, ref!.minScore) && has(span, ref!.maxScore);
    const leaves = this.#descend(() => this.#unreadAround(span).filter((branch) => !isWithin(branch)));
    if (leaves === undefined) {
      this.#missedCount = 1;
      return 0;
    }
    const [start, end] = this.#placesOf(span);
    let count = end - start;
    for (const branch of this.#unread) if (isWithin(branch)) count += branch.count;
    for (const { known } of leaves) count += scoresWithin(known, span).length;
    return count;
  }

  /** Returns how many members come before this one. */
  rankOf(member: Scored): number {
    const [, score] = member;
    const tied = { minScore: score, maxScore: score };
    const throughCount = this.count({ minScore: -Infinity, maxScore: score });
    if (this.#missedCount > 0) return 0;
    const leaves = this.#descend(() => this.#unreadAround(tied)) ?? [];
    this.#readLeaves(leaves.filter((leaf) => hasScoreWithin(leaf, tied)).map(branchOf));
    const [, end] = this.#placesOf(tied);
    return throughCount - (end - this.#sorted.countBefore(isBelow(member)));
  }

  /**
   * After a missing page the evaluation is void, and its pops remove nothing. This asks for the pages of all those
   * pops, each time that their number has doubled. Otherwise each pop would need an evaluation of its own.
   */
  #readAhead(selection: Selection): [] {
    const before = this.#missedCount;
    this.#missedCount = Math.min(before + selection.count, this.#tree.root.count);
    if (Math.clz32(this.#missedCount) < Math.clz32(before)) {
      const leaves = this.#leavesFor({ ...selection, count: this.#missedCount }) ?? [];
      this.#readLeaves(leaves.map(branchOf));
    }
    return [];
  }

  /** Works like `#descend`, for the branches that may hold one of the selected or skipped members. */
  #leavesFor({ span, offset, count, isReversed }: Selection): readonly KnownLeaf[] | undefined {
    const reach = offset + count;
    const upTo = (score: number | undefined): Span => {
      if (score === undefined) return span;
      return isReversed ? { ...span, minScore: score } : { ...span, maxScore: score };
    };
    return this.#descend(() => {
      if (this.#unread.length === 0 || reach === Infinity) return this.#unreadAround(span);
      const [last] = this.#sliceOf({ span, offset: reach - 1, count: 1, isReversed });
      const near = upTo(last?.[1]);
      const branches = this.#unreadAround(near);
      // Each branch has a member with its first score. So once enough branches begin, no later one is needed.
      const firstScores = branches
        .map(({ ref }) => (isReversed ? ref!.maxScore : ref!.minScore))
        .filter((score) => has(near, score));
      const nearer = upTo(inOrder(Float64Array.from(firstScores), isReversed)[reach - 1]);
      return branches.filter(({ ref }) => overlaps(nearer, ref!));
    });
  }

  /**
   * Reads the branches that `choose` returns, level by level, but for the leaves that the cache knows.
   * @returns those leaves, or undefined if a page is missing.
   */
  #descend(choose: () => readonly Branch[]): readonly KnownLeaf[] | undefined {
    this.#readChanges();
    let branches = choose();
    for (; branches.some(isIndex); branches = choose()) {
      if (!this.#readIndexes(branches.filter(isIndex))) return undefined;
    }
    this.#queryCount += 1;
    const cache = this.#queryCount <= CACHED_QUERIES_MAX ? this.#cache : undefined;
    const leaves: KnownLeaf[] = [];
    const unknown: Branch[] = [];
    for (const branch of branches) {
      const known = cache?.leaves.get(branch.ref!.id);
      if (known === undefined) unknown.push(branch);
      else leaves.push({ branch, known });
    }
    return this.#readLeaves(unknown) ? leaves : undefined;
  }

  /**
   * Works out the scores of the selected members, and reads only the leaves that have those.
   * @returns the same selection among the members that are read, or undefined if a page is missing.
   */
  #readSelected(selection: Selection, leaves: readonly KnownLeaf[]): Selection | undefined {
    const { span, offset, count, isReversed } = selection;
    const reach = offset + count;
    const candidates = this.#sliceOf({ ...selection, offset: 0, count: reach }).map(([, score]) => score);
    const withinSpan = leaves.filter((leaf) => hasScoreWithin(leaf, span));
    for (const { known } of withinSpan) {
      const within = scoresWithin(known, span);
      for (const score of isReversed ? within.subarray(-reach) : within.subarray(0, reach)) {
        candidates.push(score);
      }
    }
    const scores = inOrder(Float64Array.from(candidates), isReversed).subarray(0, reach);
    if (scores.length <= offset) return { ...selection, count: 0 };
    const [first, last] = [scores[offset]!, scores.at(-1)!];
    const selected = { minScore: Math.min(first, last), maxScore: Math.max(first, last) };
    const holders = withinSpan.filter((leaf) => hasScoreWithin(leaf, selected));
    if (!this.#readLeaves(withoutLateLeaves(holders, selection).map(branchOf))) return undefined;
    return { ...selection, span: selected, offset: offset - scores.indexOf(first) };
  }

  /** No stored index describes the root, or a branch that has changed. Both are open. */
  #readChanges(): void {
    while (this.#hasUnreadChanges) {
      const changed = this.#unread.filter(({ ref, isChanged }) => isChanged || ref === undefined);
      this.#readIndexes(changed.filter(isIndex));
      this.#readLeaves(changed.filter((branch) => !isIndex(branch)));
      this.#hasUnreadChanges = changed.some(isIndex);
    }
  }

  /** Returns false if a page is missing. */
  #readIndexes(indexes: readonly Branch[]): boolean {
    if (!this.#tree.open(indexes)) return false;
    for (const index of indexes) this.#read.add(index);
    this.#unread = this.#unread
      .filter((each) => !this.#read.has(each))
      .concat(...indexes.map(({ children }) => children!));
    return true;
  }

  /** Returns false if a page is missing. */
  #readLeaves(leaves: readonly Branch[]): boolean {
    if (leaves.length === 0) return true;
    // A command that looks at one leaf often changes it next.
    if (leaves.length === 1 && !this.#tree.open(leaves)) return false;
    const added: Scored[] = [];
    let foundCount = 0;
    for (let start = 0; start < leaves.length; start += BATCH_LEAVES) {
      this.#tree.read(leaves.slice(start, start + BATCH_LEAVES)).forEach((members, index) => {
        const { ref, isChanged } = leaves[start + index]!;
        const scored = [...(members as Members<'zset'>)];
        if (ref !== undefined && !isChanged) this.#cache?.leaves.set(ref.id, scoresOf(scored));
        for (const member of scored) added.push(member);
        foundCount += 1;
      });
    }
    if (foundCount < leaves.length) return false;
    for (const leaf of leaves) this.#read.add(leaf);
    if (added.length > this.#sorted.size) {
      this.#sorted = new ChunkedList(this.#sorted.slice().concat(added).sort(compareScored));
    } else for (const member of added) this.#sorted.insert(isBelow(member), [member]);
    this.#unread = this.#unread.filter((each) => !this.#read.has(each));
    return true;
  }

  #unreadAround(span: Span): Branch[] {
    return this.#unread.filter(({ ref }) => overlaps(span, ref!));
  }

  /** Selects among the members that are read. */
  #sliceOf({ span, offset, count, isReversed }: Selection): Scored[] {
    const [start, end] = this.#placesOf(span);
    if (!isReversed) return this.#sorted.slice(start + offset, Math.min(end, start + offset + count));
    return this.#sorted.slice(Math.max(start, end - offset - count), end - offset).reverse();
  }

  #placesOf({ minScore, maxScore }: Span): [start: number, end: number] {
    const start = this.#sorted.countBefore(([, score]) => score < minScore);
    return [
      start,
      Math.max(
        start,
        this.#sorted.countBefore(([, score]) => score <= maxScore),
      ),
    ];
  }
}

/** Orders by score, and equal scores by the bytes of their members. */
export function compareScored(one: Scored, other: Scored): number {
  if (one[1] !== other[1]) return one[1] - other[1];
  return one[0] < other[0] ? -1 : Number(one[0] > other[0]);
}

function isBelow(member: Scored): (other: Scored) => boolean {
  return (other) => compareScored(other, member) < 0;
}

function has({ minScore, maxScore }: Span, score: number): boolean {
  return score >= minScore && score <= maxScore;
}

function overlaps(one: Span, other: Span): boolean {
  return one.minScore <= other.maxScore && one.maxScore >= other.minScore;
}

function isIndex({ height }: Branch): boolean {
  return height > 0;
}

function branchOf({ branch }: KnownLeaf): Branch {
  return branch;
}

function inOrder(scores: Float64Array, isReversed: boolean): Float64Array {
  return isReversed ? scores.sort().reverse() : scores.sort();
}

function scoresOf(members: readonly Scored[]): LeafScores {
  return {
    scores: Float64Array.from(members.map(([, score]) => score)).sort(),
    lowest: members.reduce((one, other) => (compareScored(one, other) < 0 ? one : other)),
    highest: members.reduce((one, other) => (compareScored(one, other) > 0 ? one : other)),
  };
}

function hasScoreWithin({ known: { scores } }: KnownLeaf, span: Span): boolean {
  const first = scores[countBefore(scores, (score) => score < span.minScore)];
  return first !== undefined && first <= span.maxScore;
}

function scoresWithin({ scores }: LeafScores, { minScore, maxScore }: Span): Float64Array {
  const start = countBefore(scores, (score) => score < minScore);
  return scores.subarray(
    start,
    countBefore(scores, (score) => score <= maxScore),
  );
}

/** Many leaves may begin with the same score. Once enough of them have begun by name, no later one is needed. */
function withoutLateLeaves(
  leaves: readonly KnownLeaf[],
  { span, offset, count, isReversed }: Selection,
): KnownLeaf[] {
  const firstOf = ({ known }: KnownLeaf): Scored => (isReversed ? known.highest : known.lowest);
  const beginsWithin = (leaf: KnownLeaf): boolean => has(span, firstOf(leaf)[1]);
  const earliest = leaves
    .filter(beginsWithin)
    .sort((one, other) => (isReversed ? -1 : 1) * compareScored(firstOf(one), firstOf(other)))
    .slice(0, offset + count);
  return [...leaves.filter((leaf) => !beginsWithin(leaf)), ...earliest];
}
