/**
 * A *sorted run* holds the members of one leaf of a sorted set, ordered by score and then by name. A range
 * query does a binary search in each run, and merges the results.
 */
import type { Bytes } from '../resp/reply.ts';
import { countBefore, search } from './chunked-list.ts';

export type Scored = readonly [name: Bytes, score: number];

/** The part of a run from `start` to `end` (exclusive). */
export interface Slice {
  readonly run: Pick<SortedRun, 'at'>;
  readonly start: number;
  readonly end: number;
}

/**
 * Skips `offset` members and selects the next `count`, like LIMIT. With `isReversed`, it starts at the
 * highest member.
 */
export interface Limit {
  readonly offset: number;
  readonly count: number;
  readonly isReversed: boolean;
}

/** The part from `start` to `end` (exclusive) of an ascending array of scores. */
export interface ScoreSlice {
  readonly scores: Float64Array;
  readonly start: number;
  readonly end: number;
}

/** A lexicographic range of member names, as two predicates for binary search. */
export interface NameSpan {
  readonly isBeforeStart: (name: Bytes) => boolean;
  readonly isBeforeEnd: (name: Bytes) => boolean;
}

/** `earliest` uses insertion sort, so it keeps all runs for a query that needs more members than this. */
const EARLIEST_MAX = 1_024;

/** The names are concatenated, because an object per member would take three times the memory. */
export class SortedRun {
  readonly scores: Float64Array;
  readonly #names: Bytes;
  /** The offset of each name in `#names`, and then the end of the last. */
  readonly #offsets: number[] = [0];

  /** @param members must be in rank order. */
  constructor(members: readonly Scored[]) {
    this.scores = new Float64Array(members.length);
    const names = members.map((member, index) => {
      this.scores[index] = member[1];
      this.#offsets.push(this.#offsets[index]! + member[0].length);
      return member[0];
    });
    this.#names = names.join('');
  }

  /** The estimated memory that the member names and their offsets use. */
  get nameBytes(): number {
    return this.#names.length + 8 * this.#offsets.length;
  }

  at(index: number): Scored {
    return [this.#nameAt(index), this.scores[index]!];
  }

  /** Returns how many members sort before `member`, which need not be present. */
  rankOf(member: Scored): number {
    return search(0, this.scores.length, (index) => compareScored(this.at(index), member) < 0);
  }

  /** Yields the members in a range of names. Each group of equal scores needs its own binary search. */
  *slicesOf({ isBeforeStart, isBeforeEnd }: NameSpan): Generator<Slice, void> {
    const { scores } = this;
    for (let tieStart = 0; tieStart < scores.length;) {
      const tieEnd = indexAbove(scores, scores[tieStart]!, tieStart);
      const start = search(tieStart, tieEnd, (index) => isBeforeStart(this.#nameAt(index)));
      const end = search(start, tieEnd, (index) => isBeforeEnd(this.#nameAt(index)));
      if (start < end) yield { run: this, start, end };
      tieStart = tieEnd;
    }
  }

  #nameAt(index: number): Bytes {
    return this.#names.slice(this.#offsets[index], this.#offsets[index + 1]);
  }
}

/** Orders by score, and equal scores by the bytes of their members. */
export function compareScored(one: Scored, other: Scored): number {
  if (one[1] !== other[1]) return one[1] < other[1] ? -1 : 1;
  return one[0] < other[0] ? -1 : Number(one[0] !== other[0]);
}

/** Merges sorted slices, and applies the offset, count and direction of `limit`. */
export function merge(slices: readonly Slice[], limit: Limit): Scored[] {
  const { offset, count, isReversed } = limit;
  const firstOf = ({ run, start, end }: Slice): Scored => run.at(isReversed ? end - 1 : start);
  const filled = slices.filter(({ start, end }) => start < end);
  const members: Scored[] = [];
  for (const { run, start, end } of earliest(filled, firstOf, limit)) {
    const length = Math.min(end - start, offset + count);
    const from = isReversed ? end - length : start;
    for (let index = from; index < from + length; index += 1) members.push(run.at(index));
  }
  members.sort(compareScored);
  return (isReversed ? members.reverse() : members).slice(offset, offset + count);
}

/** Returns the runs that a merge needs: the first n members are in the n runs that start earliest. */
export function earliest<Run>(
  runs: readonly Run[],
  firstOf: (run: Run) => Scored,
  limit: Limit,
): readonly Run[] {
  const neededCount = limit.offset + limit.count;
  if (runs.length <= neededCount || neededCount > EARLIEST_MAX) return runs;
  const sign = limit.isReversed ? -1 : 1;
  const kept: { readonly run: Run; readonly first: Scored }[] = [];
  for (const run of runs) {
    const first = firstOf(run);
    const index = countBefore(kept, (other) => sign * compareScored(other.first, first) < 0);
    if (index === neededCount) continue;
    kept.splice(index, 0, { run, first });
    if (kept.length > neededCount) kept.pop();
  }
  return kept.map(({ run }) => run);
}

/**
 * Returns the score at `wantedRank` among all slices, by quickselect. Each step's pivot is the median of the
 * longest slice.
 */
export function scoreAtRank(all: readonly ScoreSlice[], wantedRank: number): number {
  let slices = all;
  let rank = wantedRank;
  for (;;) {
    const longest = slices.reduce((one, other) =>
      other.end - other.start > one.end - one.start ? other : one,
    );
    const pivot = longest.scores[(longest.start + longest.end) >> 1]!;
    const lower: ScoreSlice[] = [];
    const higher: ScoreSlice[] = [];
    let throughCount = 0;
    for (const { scores, start, end } of slices) {
      const tieStart = indexFrom(scores, pivot, start, end);
      const tieEnd = indexAbove(scores, pivot, tieStart, end);
      if (start < tieStart) lower.push({ scores, start, end: tieStart });
      if (tieEnd < end) higher.push({ scores, start: tieEnd, end });
      throughCount += tieEnd - start;
    }
    if (rank < lengthOf(lower)) slices = lower;
    else if (rank < throughCount) return pivot;
    else {
      slices = higher;
      rank -= throughCount;
    }
  }
}

export function lengthOf(slices: readonly (Slice | ScoreSlice)[]): number {
  return slices.reduce((sum, { start, end }) => sum + end - start, 0);
}

/** Returns the index of the first score that is not below `score`. */
export function indexFrom(scores: Float64Array, score: number, start = 0, end = scores.length): number {
  return search(start, end, (index) => scores[index]! < score);
}

/** Returns the index of the first score that is above `score`. */
export function indexAbove(scores: Float64Array, score: number, start = 0, end = scores.length): number {
  return search(start, end, (index) => scores[index]! <= score);
}
