/**
 * Answers rank and score queries on a sorted set during one evaluation. The stored pages are ordered by
 * member checksum, so a query has to merge several leaves.
 *
 * Each member is either in an in-memory sorted list, or in an *unread* subtree, which is unchanged. The list
 * has the members of all changed leaves. A query merges the list with the unread leaves that may contain part
 * of the result. It finds those leaves by the score ranges in the index pages, and then by the leaves' own
 * scores.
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

/** An unchanged leaf page and its scores. */
interface KnownLeaf {
  readonly branch: Branch;
  readonly known: LeafScores;
}

export const ALL_SCORES: Span = { minScore: -Infinity, maxScore: Infinity };

/**
 * The first this many queries on a sorted set search its unchanged leaf pages one by one. Later queries copy
 * the members of the pages that they need into one sorted list, which is cheaper to search repeatedly.
 */
const MERGED_QUERIES_MAX = 64;

export class ScoreOrder {
  readonly #tree: PageTree<Members>;
  readonly #leaves: SortedLeaves;
  #sorted = new ChunkedList<Scored>();
  #unread: readonly Branch[];
  /**
   * The pages that queries no longer have to visit: leaf pages whose members were copied into `#sorted`, and
   * index pages whose children have replaced them in `#unread`.
   */
  readonly #read = new Set<Branch>();
  #hasUnreadChanges = true;
  #queryCount = 0;
  /**
   * Zero until a query needs a page that has not been fetched, which forces the commands to run again. From
   * then on, it counts the members that queries ask for, so that enough pages are fetched for the rerun.
   */
  #missedCount = 0;

  constructor(tree: PageTree<Members>, leaves: SortedLeaves) {
    this.#tree = tree;
    this.#leaves = leaves;
    this.#unread = [tree.root];
  }

  /**
   * Updates the order after a member's score has changed. `before` is undefined for an insert, and `after`
   * for a removal.
   */
  noteChange(leaf: Branch, name: Bytes, before: number | undefined, after: number | undefined): void {
    if (!this.#read.has(leaf)) {
      this.#hasUnreadChanges = true;
      return;
    }
    if (before !== undefined) this.#sorted.remove(isBelow([name, before]), 1);
    if (after !== undefined) this.#sorted.insert(isBelow([name, after]), [[name, after]]);
  }

  /**
   * Records that a lookup by member name needed a page that has not been fetched, so that later queries start
   * to prefetch. The queries may not notice this themselves: ZPOPMIN can find the lowest member in the cache
   * of decoded pages, and needs the page itself only to remove that member.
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

  /**
   * Returns the members in a lexicographic range, as sorted slices. Index pages store no names, so every leaf
   * is searched.
   */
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
   * Prefetches pages instead of answering a query. It is used once an earlier query has needed an unfetched
   * page, so that the commands must run again anyway.
   *
   * Consider a script that calls ZPOPMIN in a loop. Without the page, the pops remove nothing, so they would
   * all request that same page, and each further page would cost another rerun. So this method adds up the
   * members that the queries ask for, and requests the pages for all of them whenever the sum has doubled.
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

  /**
   * Returns the unchanged leaves that may contain any of the first `offset + count` members of the selection.
   * Returns undefined if a page has not been fetched.
   */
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
      // The query needs only the first `reach` members. Suppose that `reach` is 2, and three subtrees start
      // at the scores 1, 5 and 9. Then at least two members score 5 or less, so the third subtree can be
      // skipped.
      const firstScores = branches
        .map(({ ref }) => (isReversed ? ref!.maxScore : ref!.minScore))
        .filter((score) => has(near, score));
      const nearer = upTo(inOrder(Float64Array.from(firstScores), isReversed)[reach - 1]);
      return branches.filter(({ ref }) => overlaps(nearer, ref!));
    });
  }

  /**
   * Returns the leaf pages that a query must search in addition to `#sorted`, each with its scores. `choose`
   * selects the subtrees to enter at each level. Returns undefined if a page has not been fetched.
   */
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

  /**
   * Walks down the sorted set's tree of pages, and returns the leaves that a query needs. At each level,
   * `choose` selects the subtrees to enter. Returns undefined if a page has not been fetched.
   */
  #descendToLeaves(choose: () => readonly Branch[]): readonly Branch[] | undefined {
    this.#readChanges();
    let branches = choose();
    for (; branches.some(isIndex); branches = choose()) {
      if (!this.#readIndexes(branches.filter(isIndex))) return undefined;
    }
    return branches;
  }

  /**
   * Runs a range query over the in-memory sorted list and the given leaf pages. Member names are costly to
   * decode, so it first uses the scores alone to find the result's lowest and highest score. It then reads
   * names only from the pages that have scores in that range.
   * @returns undefined if a page has not been fetched.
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

  /**
   * Copies the members of changed leaf pages into the in-memory sorted list. Queries normally find a page by
   * the score range stored in its parent, but that range is outdated once the page has changed. The root has
   * no parent, so it is treated as changed. All these pages are already loaded.
   */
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

  /**
   * Loads index pages, and replaces them by their children in `#unread`. Returns false if a page has not been
   * fetched.
   */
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

  /** Runs a range query on the in-memory sorted list only. */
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
 * Shrinks a query's score range to the scores of the first and last member that it will return, and adjusts
 * its offset so that the result stays the same. Returns undefined if the result is empty.
 * @param slices all scores within the query's current range.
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

/**
 * Drops the leaf pages whose first member already sorts after the `offset + count` members that the query
 * needs. Many pages may start with the same score, so ties are broken by member name.
 */
function withoutLateLeaves(leaves: readonly KnownLeaf[], selection: Selection): KnownLeaf[] {
  const firstOf = ({ known }: KnownLeaf): Scored => (selection.isReversed ? known.highest : known.lowest);
  const beginsWithin = (leaf: KnownLeaf): boolean => has(selection.span, firstOf(leaf)[1]);
  return [
    ...leaves.filter((leaf) => !beginsWithin(leaf)),
    ...earliest(leaves.filter(beginsWithin), firstOf, selection),
  ];
}
