/**
 * Finds the members of a sorted set by rank or score.
 *
 * The set's tree is ordered by checksum, so adjacent scores may be in different leaves. A query merges:
 * - `#sorted`, a list in memory. It includes the members of all changed leaves.
 * - `#unread`, the subtrees whose members are not in that list. The index has the score range of each, so a
 *   query can skip those outside its own.
 *
 * The private methods return undefined or false if a page has not been fetched.
 */
import type { Bytes } from '../resp/reply.ts';
import { ChunkedList } from './chunked-list.ts';
import type { Branch as AnyBranch, PageTree } from './page-tree.ts';
import type { LeafScores } from './score-cache.ts';
import type { SortedLeaves } from './sorted-leaves.ts';
import {
  type Limit,
  type NameSpan,
  type ScoreSlice,
  type Scored,
  type Slice,
  compareScored,
  earliest,
  indexAbove,
  indexFrom,
  lengthOf,
  merge,
  scoreAtRank,
} from './sorted-run.ts';
import type { Members } from './stored-value.ts';

type Branch = AnyBranch<Members>;

/** A range of scores. Both bounds are inclusive. */
export interface Span {
  readonly minScore: number;
  readonly maxScore: number;
}

export interface Selection extends Limit {
  readonly span: Span;
}

/** An unchanged leaf, with its scores. */
interface KnownLeaf {
  readonly branch: Branch;
  readonly known: LeafScores;
}

export const ALL_SCORES: Span = { minScore: -Infinity, maxScore: Infinity };

/**
 * After this many queries, as in a script that loops over ZPOPMIN, the needed leaves move into `#sorted`,
 * which is faster to search repeatedly.
 */
const MERGED_QUERIES_MAX = 64;

export class ScoreOrder {
  readonly #tree: PageTree<Members>;
  readonly #leaves: SortedLeaves;
  #sorted = new ChunkedList<Scored>();
  #unread: readonly Branch[];
  /** The leaves that have moved into `#sorted`, and the index pages whose children have replaced them. */
  readonly #read = new Set<Branch>();
  #hasUnreadChanges = true;
  #queryCount = 0;
  /** The members that queries have wanted since the first missing page, or 0 (see `#readAhead`). */
  #missedCount = 0;

  constructor(tree: PageTree<Members>, leaves: SortedLeaves) {
    this.#tree = tree;
    this.#leaves = leaves;
    this.#unread = [tree.root];
  }

  /** `before` is undefined for an insert, and `after` for a removal. */
  noteChange(leaf: Branch, name: Bytes, before: number | undefined, after: number | undefined): void {
    if (!this.#read.has(leaf)) {
      this.#hasUnreadChanges = true;
      return;
    }
    if (before !== undefined) this.#sorted.remove(isBelow([name, before]), 1);
    if (after !== undefined) this.#sorted.insert(isBelow([name, after]), [[name, after]]);
  }

  /**
   * Reports a miss that `select` can't see, as when ZPOPMIN finds its member in the cache, and needs the page
   * only to remove it.
   */
  noteMissingPage(): void {
    this.#missedCount ||= 1;
  }

  select(selection: Selection): Scored[] {
    const count = Math.min(selection.count, this.#tree.root.count);
    if (count === 0) return [];
    if (this.#missedCount > 0) return this.#readAhead({ ...selection, count });
    const leaves = this.#leavesFor(selection);
    const members =
      leaves && (leaves.length === 0 ? this.#sliceOf(selection) : this.#merge(selection, leaves));
    if (members !== undefined) return members;
    this.#missedCount = count;
    return [];
  }

  /**
   * Counts the members in a score range. A subtree entirely within the range is counted without being read.
   */
  count(span: Span): number {
    if (this.#missedCount > 0) return 0;
    const isWithin = ({ ref }: Branch): boolean => has(span, ref!.minScore) && has(span, ref!.maxScore);
    const leaves = this.#descend(() => this.#unreadAround(span).filter((branch) => !isWithin(branch)));
    if (leaves === undefined) {
      this.#missedCount = 1;
      return 0;
    }
    const [start, end] = this.#indexRangeOf(span);
    let count = end - start;
    for (const branch of this.#unread) if (isWithin(branch)) count += branch.count;
    return count + lengthOf(leaves.map(({ known }) => scoresWithin(known.scores, span)));
  }

  /** Returns how many members come before this one. */
  rankOf(member: Scored): number {
    const [, score] = member;
    const tied = { minScore: score, maxScore: score };
    const throughCount = this.count({ minScore: -Infinity, maxScore: score });
    if (this.#missedCount > 0) return 0;
    const leaves = this.#descend(() => this.#unreadAround(tied)) ?? [];
    const runs = this.#leaves.runsOf(leaves.filter((leaf) => hasScoreWithin(leaf, tied)).map(branchOf)) ?? [];
    const [, end] = this.#indexRangeOf(tied);
    let notBeforeCount = end - this.#sorted.countBefore(isBelow(member));
    for (const run of runs) notBeforeCount += indexAbove(run.scores, score) - run.rankOf(member);
    return throughCount - notBeforeCount;
  }

  /** Returns a range of names as sorted slices. The index has no names, so this searches every leaf. */
  slicesOf(names: NameSpan): Slice[] {
    const runs = this.#leaves.runsOf(this.#descendToLeaves(() => this.#unread) ?? []) ?? [];
    const listed = this.#sorted
      .slice()
      .filter(([name]) => !names.isBeforeStart(name) && names.isBeforeEnd(name));
    const slices = [sliceOver(listed)];
    for (const run of runs) for (const slice of run.slicesOf(names)) slices.push(slice);
    return slices;
  }

  /**
   * Stands in for queries after a missing page, when the results will be discarded anyway. In a loop of
   * ZPOPMINs, every pop would request the same page, and each rerun would get only one page further. So this
   * adds up the wanted members, and requests their pages whenever the total reaches a power of two.
   */
  #readAhead(selection: Selection): [] {
    const before = this.#missedCount;
    this.#missedCount = Math.min(before + selection.count, this.#tree.root.count);
    if (Math.clz32(this.#missedCount) < Math.clz32(before)) {
      const leaves = this.#leavesFor({ ...selection, count: this.#missedCount }) ?? [];
      this.#tree.open(leaves.map(branchOf));
    }
    return [];
  }

  /** Returns the unread leaves that may hold one of the range's first `offset + count` members. */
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
      // Each subtree that starts in the range supplies a member, so only the `reach` earliest can matter.
      const firstScores = branches
        .map(({ ref }) => (isReversed ? ref!.maxScore : ref!.minScore))
        .filter((score) => has(near, score));
      const nearer = upTo(inOrder(Float64Array.from(firstScores), isReversed)[reach - 1]);
      return branches.filter(({ ref }) => overlaps(nearer, ref!));
    });
  }

  /** Like `#descendToLeaves`, with the leaves' scores. It may move the leaves into `#sorted` instead. */
  #descend(choose: () => readonly Branch[]): readonly KnownLeaf[] | undefined {
    const leaves = this.#descendToLeaves(choose);
    if (leaves === undefined) return undefined;
    this.#queryCount += 1;
    if (this.#queryCount <= MERGED_QUERIES_MAX) {
      return this.#leaves.scoresOf(leaves)?.map((known, index) => ({ branch: leaves[index]!, known }));
    }
    const runs = this.#leaves.runsOf(leaves);
    if (runs === undefined) return undefined;
    this.#addToList(
      leaves,
      runs.flatMap((run) => Array.from(run.scores, (_, index) => run.at(index))),
    );
    return [];
  }

  /** Returns the unread leaves that a query needs. `choose` selects the subtrees to enter at each level. */
  #descendToLeaves(choose: () => readonly Branch[]): readonly Branch[] | undefined {
    this.#readChanges();
    let branches = choose();
    for (; branches.some(isIndex); branches = choose()) {
      if (!this.#readIndexes(branches.filter(isIndex))) return undefined;
    }
    return branches;
  }

  /**
   * Answers a query from `#sorted` and `leaves`. Decoding names is slow, so the scores first decide which
   * leaves can contribute.
   */
  #merge(selection: Selection, leaves: readonly KnownLeaf[]): Scored[] | undefined {
    const { span, offset, count, isReversed } = selection;
    const listed = this.#sliceOf({ ...selection, offset: 0, count: offset + count });
    if (isReversed) listed.reverse();
    const allScores = [
      new Float64Array(listed.map((member) => member[1])),
      ...leaves.map(({ known }) => known.scores),
    ];
    const narrowed = narrow(
      selection,
      allScores.map((scores) => scoresWithin(scores, span)),
    );
    if (narrowed === undefined) return [];
    const matching = leaves.filter((leaf) => hasScoreWithin(leaf, narrowed.span));
    const runs = this.#leaves.runsOf(withoutLateLeaves(matching, narrowed).map(branchOf));
    if (runs === undefined) return undefined;
    const slices = runs.map((run): Slice => {
      const { start, end } = scoresWithin(run.scores, narrowed.span);
      return { run, start, end };
    });
    return merge([sliceOver(listed.filter((member) => has(narrowed.span, member[1]))), ...slices], narrowed);
  }

  /** Moves changed leaves, and an unpaged root, into `#sorted`: no index has their current score range. */
  #readChanges(): void {
    while (this.#hasUnreadChanges) {
      const changed = this.#unread.filter(({ ref, isChanged }) => isChanged || ref === undefined);
      this.#readIndexes(changed.filter(isIndex));
      const leaves = changed.filter((branch) => !isIndex(branch));
      const members: Scored[] = [];
      for (const leaf of leaves) for (const member of leaf.members as Members<'zset'>) members.push(member);
      this.#addToList(leaves, members);
      this.#hasUnreadChanges = changed.some(isIndex);
    }
  }

  /** Replaces these index pages in `#unread` by their children. */
  #readIndexes(indexes: readonly Branch[]): boolean {
    if (!this.#tree.open(indexes)) return false;
    for (const index of indexes) this.#read.add(index);
    this.#unread = this.#unread
      .filter((each) => !this.#read.has(each))
      .concat(...indexes.map(({ children }) => children!));
    return true;
  }

  #addToList(leaves: readonly Branch[], added: readonly Scored[]): void {
    if (leaves.length === 0) return;
    for (const leaf of leaves) this.#read.add(leaf);
    if (added.length > this.#sorted.size) {
      this.#sorted = new ChunkedList(this.#sorted.slice().concat(added).sort(compareScored));
    } else for (const member of added) this.#sorted.insert(isBelow(member), [member]);
    this.#unread = this.#unread.filter((each) => !this.#read.has(each));
  }

  #unreadAround(span: Span): Branch[] {
    return this.#unread.filter(({ ref }) => overlaps(span, ref!));
  }

  /** Runs a query on `#sorted` alone. */
  #sliceOf({ span, offset, count, isReversed }: Selection): Scored[] {
    const [start, end] = this.#indexRangeOf(span);
    if (!isReversed) return this.#sorted.slice(start + offset, Math.min(end, start + offset + count));
    return this.#sorted.slice(Math.max(start, end - offset - count), end - offset).reverse();
  }

  #indexRangeOf({ minScore, maxScore }: Span): [start: number, end: number] {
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

/**
 * Rewrites a query to the smallest score range that gives the same result. For example, with the scores 1, 2,
 * 3 and 4, `-inf +inf LIMIT 1 2` becomes `2 3 LIMIT 0 2`. Returns undefined if the result is empty.
 * @param slices all scores within the query's original range.
 */
function narrow(selection: Selection, slices: readonly ScoreSlice[]): Selection | undefined {
  const { offset, count, isReversed } = selection;
  const total = lengthOf(slices);
  if (total <= offset) return undefined;
  const scoreAt = (rank: number): number => scoreAtRank(slices, isReversed ? total - 1 - rank : rank);
  const first = scoreAt(offset);
  const last = count === 1 ? first : scoreAt(Math.min(total, offset + count) - 1);
  let skippedCount = 0;
  for (const { scores, start, end } of slices) {
    skippedCount += isReversed
      ? end - indexAbove(scores, first, start, end)
      : indexFrom(scores, first, start, end) - start;
  }
  const span = { minScore: Math.min(first, last), maxScore: Math.max(first, last) };
  return { span, offset: offset - skippedCount, count, isReversed };
}

function sliceOver(members: readonly Scored[]): Slice {
  return { run: { at: (index) => members[index]! }, start: 0, end: members.length };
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

function hasScoreWithin({ known: { scores } }: KnownLeaf, span: Span): boolean {
  const first = scores[indexFrom(scores, span.minScore)];
  return first !== undefined && first <= span.maxScore;
}

function scoresWithin(scores: Float64Array, { minScore, maxScore }: Span): ScoreSlice {
  const start = indexFrom(scores, minScore);
  return { scores, start, end: indexAbove(scores, maxScore, start) };
}

/** Drops the leaves that start too late to contribute within the query's LIMIT (see `earliest`). */
function withoutLateLeaves(leaves: readonly KnownLeaf[], selection: Selection): KnownLeaf[] {
  const firstOf = ({ known }: KnownLeaf): Scored => (selection.isReversed ? known.highest : known.lowest);
  const beginsWithin = (leaf: KnownLeaf): boolean => has(selection.span, firstOf(leaf)[1]);
  return [
    ...leaves.filter((leaf) => !beginsWithin(leaf)),
    ...earliest(leaves.filter(beginsWithin), firstOf, selection),
  ];
}
