/**
 * Finds the members of a sorted set by rank or score, for commands such as ZRANGE.
 *
 * A large sorted set is stored as a tree of pages, ordered by a hash of each member's name. Members with
 * adjacent scores may therefore be in different leaf pages. A query merges two sources:
 * - A sorted list in memory. It includes the members of all leaves that the running commands have changed.
 * - The leaves whose members are not in that list (called *unread* in the code). Index pages store the lowest
 *   and highest score of each subtree, so the query can skip the subtrees outside its range.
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

/**
 * A leaf page of a large sorted set, with its members' scores. The commands that are being evaluated have not
 * modified this page.
 */
interface KnownLeaf {
  readonly branch: Branch;
  readonly known: LeafScores;
}

export const ALL_SCORES: Span = { minScore: -Infinity, maxScore: Infinity };

/**
 * A sorted set's members are spread over many pages. For a few range queries, it is cheapest to search each
 * page separately. After this many queries, as in a script that loops over ZPOPMIN, the needed pages are
 * merged into one sorted list in memory, which is faster to search repeatedly.
 */
const MERGED_QUERIES_MAX = 64;

export class ScoreOrder {
  readonly #tree: PageTree<Members>;
  readonly #leaves: SortedLeaves;
  #sorted = new ChunkedList<Scored>();
  #unread: readonly Branch[];
  /**
   * The pages of the sorted set's tree that queries need not visit again. A leaf page is added once its
   * members are in the in-memory list `#sorted`. An index page is added once its children have replaced it in
   * `#unread`, the list of pages still to visit.
   */
  readonly #read = new Set<Branch>();
  #hasUnreadChanges = true;
  #queryCount = 0;
  /**
   * How many members to fetch before the commands run again, or 0 if no page has been missing so far.
   *
   * Once a query needs a page that has not been fetched, the results of this run will be discarded. So later
   * queries return nothing, and only add the number of members that they want to this count. The pages for
   * 100 ZPOPMINs can then be fetched together, instead of costing one rerun each.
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
   * Call this when a member's page is needed but has not been fetched. All commands must then run again. So
   * from now on `select` returns no members, and only requests the pages for the next run.
   *
   * `select` can't always detect this itself. For example, it may find ZPOPMIN's member in a cache, so that
   * the page is first missed when ZPOPMIN removes the member.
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
   * Returns the members in a range of names, as for ZRANGEBYLEX, in several slices that are each sorted. It
   * must search all the set's pages, because the tree does not record which range of names a page holds.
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
   * Requests the pages of a sorted set that later commands will probably need. It is called after a command
   * has needed a page that is not loaded. All commands will then run again, so no client sees the empty
   * result that this method returns.
   *
   * Suppose that a script calls ZPOPMIN 1,000 times, and the first page is not loaded. Every pop would
   * request that same page, so each rerun would get only one page further. Instead, this method adds up how
   * many members the pops ask for. When the total reaches 2, 4, 8 and so on, it requests enough pages for
   * that total.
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
   * Returns the leaf pages that a range query may need. With `LIMIT 10 5`, those are the pages that may hold
   * the first 15 members of the range. Pages whose members are already in the in-memory list `#sorted` are
   * left out. Returns undefined if the search needs a page that has not been fetched.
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
   * Returns the pages of a sorted set that a range query must search, with their scores. The caller must also
   * search the in-memory list `#sorted`, because pages that have been copied into it are not returned.
   * Returns undefined if a needed page has not been fetched.
   * @param choose selects the subtrees to enter at each level of the sorted set's tree.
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
   * Answers a query such as ZRANGE. Some of the set's members are already sorted in memory, and others are in
   * the stored pages `leaves`. This method merges the two.
   *
   * Decoding member names is slow. So it first uses the scores alone to find the pages that can contribute to
   * the result, and decodes only those.
   * @returns undefined if a required page has not been fetched.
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
   * Lets a query such as ZRANGE see uncommitted changes, such as a ZADD earlier in the same MULTI.
   *
   * A query normally chooses which pages to read by the score range that is stored for each page. That range
   * is outdated for a changed page, and missing for the root. So this method copies their members into
   * `#sorted`, a list that every query searches.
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
   * Goes one level down the sorted set's tree. In the list of subtrees still to visit (`#unread`), it
   * replaces these inner pages by their children. Returns false if one of the pages has not been fetched.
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

  /**
   * Runs a range query, such as ZRANGEBYSCORE, on the in-memory list `#sorted` alone. That list may hold only
   * some of the sorted set's members. For a complete result, the caller must also search the set's other
   * pages.
   */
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

/**
 * Filters out pages of a sorted set that a query need not read because of its LIMIT. For example, take
 * `ZRANGEBYSCORE key 0 +inf LIMIT 0 2`, and three pages whose lowest scores are 1, 5 and 9. The first two
 * pages already supply two members that score below 9, so the third page is not needed.
 */
function withoutLateLeaves(leaves: readonly KnownLeaf[], selection: Selection): KnownLeaf[] {
  const firstOf = ({ known }: KnownLeaf): Scored => (selection.isReversed ? known.highest : known.lowest);
  const beginsWithin = (leaf: KnownLeaf): boolean => has(selection.span, firstOf(leaf)[1]);
  return [
    ...leaves.filter((leaf) => !beginsWithin(leaf)),
    ...earliest(leaves.filter(beginsWithin), firstOf, selection),
  ];
}
