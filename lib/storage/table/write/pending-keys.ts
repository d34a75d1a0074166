/**
 * Finds the keys of a range in one buffer of pending operations. Searches build this index, so writes pay
 * nothing for it.
 *
 * The operations are divided into runs of consecutive LSNs. A search scans a run, or bisects it if the run is
 * sorted. Each search sorts a few more runs: a single search then stalls the node only briefly, and frequent
 * searches hardly depend on the size of the backlog.
 */
import { sortRanges } from '../../../base/sort-ranges.ts';
import { OperationCursor } from '../../../protocol/operation-codec.ts';

const RUN_OPERATIONS = 1024;
const SORTED_RUNS_PER_SEARCH = 8;
/** A key's place in the buffer is one number: its offset times this, plus its length. */
const LENGTHS = 2 ** 16;

interface Run {
  places: number[];
  operationCount: number;
  isSorted: boolean;
}

/** The bounds of a search. The caller may narrow them meanwhile, from the end at which its listing stops. */
export interface KeySearch {
  low: Uint8Array;
  high: Uint8Array;
  readonly isReverse: boolean;
}

export interface FoundKey {
  /** The key is at these offsets of the buffer. */
  readonly start: number;
  readonly end: number;
  /** Only this many of the buffer's first operations may have keys that are not found yet. */
  readonly unsearchedCount: number;
}

export class PendingKeys {
  readonly #runs: Run[] = [];
  #indexedBytes = 0;

  /**
   * Yields the keys of the puts and deletes within the bounds, the newest run first. A key may come repeatedly.
   * @param bytes all operations of the buffer, which may only have grown since the last search.
   */
  *within(bytes: Buffer, search: KeySearch): Generator<FoundKey, void> {
    this.#indexRest(bytes);
    this.#sortSomeRuns(bytes);
    for (let index = this.#runs.length - 1; index >= 0; index -= 1) {
      const { places, operationCount, isSorted } = this.#runs[index]!;
      const unsearchedCount = index * RUN_OPERATIONS + operationCount;
      const first = isSorted ? countBelow(bytes, places, search.low) : 0;
      const end = isSorted ? countBelow(bytes, places, search.high) : places.length;
      for (let step = 0; step < end - first; step += 1) {
        const place = places[search.isReverse ? end - 1 - step : first + step]!;
        // Most keys lie beyond the narrowed bound, so check that one first.
        const isWithin = search.isReverse
          ? !isBelow(bytes, place, search.low) && isBelow(bytes, place, search.high)
          : isBelow(bytes, place, search.high) && !isBelow(bytes, place, search.low);
        if (isWithin) yield { start: startOf(place), end: endOf(place), unsearchedCount };
        else if (isSorted) break;
      }
    }
  }

  #indexRest(bytes: Buffer): void {
    const operation = new OperationCursor(bytes, this.#indexedBytes);
    let run = this.#runs.at(-1);
    while (operation.next()) {
      if (run === undefined || run.operationCount === RUN_OPERATIONS) {
        run = { places: [], operationCount: 0, isSorted: false };
        this.#runs.push(run);
      }
      run.operationCount += 1;
      const { keyStart, valueStart } = operation;
      if (operation.isData) run.places.push(keyStart * LENGTHS + valueStart - keyStart);
    }
    this.#indexedBytes = bytes.length;
  }

  #sortSomeRuns(bytes: Buffer): void {
    const unsorted = this.#runs.filter((run) => !run.isSorted && run.operationCount === RUN_OPERATIONS);
    for (const run of unsorted.slice(0, SORTED_RUNS_PER_SEARCH)) {
      run.places = sortedPlacesOf(bytes, run.places);
      run.isSorted = true;
    }
  }
}

/** Keeps one place for each key. */
function sortedPlacesOf(bytes: Buffer, places: readonly number[]): number[] {
  const starts = new Uint32Array(places.map(startOf));
  const ends = new Uint32Array(places.map(endOf));
  const sorted: number[] = [];
  for (const index of sortRanges(bytes, starts, ends)) {
    const isRepeated =
      sorted.length > 0 && compare(bytes, sorted.at(-1)!, bytes, starts[index]!, ends[index]!) === 0;
    if (!isRepeated) sorted.push(places[index]!);
  }
  return sorted;
}

function countBelow(bytes: Buffer, sortedPlaces: readonly number[], bound: Uint8Array): number {
  let [low, high] = [0, sortedPlaces.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBelow(bytes, sortedPlaces[middle]!, bound)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function isBelow(bytes: Buffer, place: number, bound: Uint8Array): boolean {
  return compare(bytes, place, bound, 0, bound.length) < 0;
}

/** Keys usually differ within a few bytes, so a loop is faster than the native `Buffer.compare`. */
function compare(bytes: Buffer, place: number, other: Uint8Array, start: number, end: number): number {
  const keyEnd = endOf(place);
  let [at, otherAt] = [startOf(place), start];
  for (; at < keyEnd && otherAt < end; at += 1, otherAt += 1) {
    if (bytes[at] !== other[otherAt]) return bytes[at]! - other[otherAt]!;
  }
  return keyEnd - at - (end - otherAt);
}

function startOf(place: number): number {
  return Math.floor(place / LENGTHS);
}

function endOf(place: number): number {
  const start = startOf(place);
  return start + (place - start * LENGTHS);
}
