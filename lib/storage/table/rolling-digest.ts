/**
 * A digest of the whole table that a write keeps up to date: the sum of a number for each row
 * (`digestOfRow`). What a write changes is taken off and put on again, and the order of rows does not matter;
 * so two nodes have equal digests at an LSN where their tables are equal, and else but once in four billion
 * times.
 *
 * The sum begins with a pass through the table, in slices between transactions. Rows that are written
 * meanwhile count where the pass has been by then:
 *
 *   row id   1 ............ passed ............ last
 *            in the pass's sum  │  still to be read
 *
 * Every later pass does the same beside the first sum and must come to it: else somebody else has changed
 * rows.
 *
 * The sum is in memory only, so the first pass after a start takes the table as it is. What was changed while
 * the node was stopped shows in the comparison with the primary. A column with the digest of each row would
 * outlive a restart, but it would be wrong after an older version has written to the table. A digest of
 * changes would be cheaper, but there is nothing in the table to check it against.
 *
 * Rows are known by their row ids. A `VACUUM` by hand gives them other ones, and looks like damage until the
 * node is restarted.
 */

/** Sums stay exact: so many rows' numbers fit between it and the largest integer. */
const SUM_MODULUS = 2 ** 48;

export function addDigests(sum: number, change: number): number {
  const result = (sum + change) % SUM_MODULUS;
  return result < 0 ? result + SUM_MODULUS : result;
}

export function formatDigest(sum: number): string {
  return sum.toString(16).padStart(12, '0');
}

export interface DigestSums {
  /** Of all rows; undefined until a first pass has been through. */
  readonly all: number | undefined;
  readonly passed: number;
}

export class RollingDigest {
  readonly #readRow: (rowId: number) => number;
  readonly #remembered = new RememberedRows();
  #sums: DigestSums;
  #allChange = 0;
  #passedChange = 0;
  /** The pass has been through the rows up to here. */
  #passedRowId = 0;

  /**
   * @param readRow gives the digest of a row as it stands in the table.
   * @param sum of all rows, where it is known.
   */
  constructor(readRow: (rowId: number) => number, sum?: number) {
    this.#readRow = readRow;
    this.#sums = { all: sum, passed: 0 };
  }

  /** As of the last `settle`; undefined until a first pass has been through. */
  get sum(): number | undefined {
    return this.#sums.all;
  }

  get passedRowId(): number {
    return this.#passedRowId;
  }

  /** As of the last `settle`. */
  get text(): string | null {
    return this.#sums.all === undefined ? null : formatDigest(this.#sums.all);
  }

  /** To be called before the row is written. `digest` is 0 where it is deleted. */
  note(rowId: number, digest: number, isNew: boolean): void {
    const isPassed = rowId <= this.#passedRowId;
    // Whoever gets there finds it.
    if (this.#sums.all === undefined && !isPassed) return;
    const change = digest - (isNew ? 0 : this.#remembered.get(rowId) || this.#readRow(rowId));
    this.#allChange += change;
    if (isPassed) this.#passedChange += change;
    this.#remembered.set(rowId, digest);
  }

  /** What was noted is in the table now. */
  settle(): void {
    const { all, passed } = this.#sums;
    this.#sums = {
      all: all === undefined ? undefined : addDigests(all, this.#allChange),
      passed: addDigests(passed, this.#passedChange),
    };
    this.#allChange = 0;
    this.#passedChange = 0;
  }

  /** What was noted did not come about. */
  forget(): void {
    this.#allChange = 0;
    this.#passedChange = 0;
    this.#remembered.clear();
  }

  /** The next row of the pass, as it stands in the table. */
  pass(rowId: number, digest: number): void {
    if (this.#sums.all === undefined) this.#remembered.set(rowId, digest);
    this.#passedChange += digest;
    this.#passedRowId = rowId;
  }

  /**
   * The pass has been through.
   * @returns whether it came to the sum that writes have kept; null after the first one.
   */
  endPass(): boolean | null {
    this.settle();
    const { all, passed } = this.#sums;
    this.#sums = { all: all ?? passed, passed: 0 };
    this.#passedRowId = 0;
    return all === undefined ? null : all === passed;
  }
}

const PAGE_ROWS = 4096;
/** 64 MiB: 16 million rows. */
const PAGES_MAX = 4096;

/**
 * The digests of rows, four bytes each, since reading a row again to know what it was would cost half as much
 * as writing it. What was forgotten can be read, so the memory is bounded.
 */
class RememberedRows {
  readonly #pages = new Map<number, Uint32Array>();
  /** The last one used: rows are written in the order of their ids. */
  #page: Uint32Array = new Uint32Array(PAGE_ROWS);
  #pageNumber = -1;

  /** 0 where it is not known. */
  get(rowId: number): number {
    return this.#open(rowId)?.[rowId % PAGE_ROWS] ?? 0;
  }

  set(rowId: number, digest: number): void {
    const page = this.#open(rowId) ?? this.#add(Math.floor(rowId / PAGE_ROWS));
    page[rowId % PAGE_ROWS] = digest;
  }

  clear(): void {
    this.#pages.clear();
    this.#pageNumber = -1;
  }

  #open(rowId: number): Uint32Array | undefined {
    const pageNumber = Math.floor(rowId / PAGE_ROWS);
    if (pageNumber === this.#pageNumber) return this.#page;
    const page = this.#pages.get(pageNumber);
    if (page === undefined) return undefined;
    this.#page = page;
    this.#pageNumber = pageNumber;
    return page;
  }

  #add(pageNumber: number): Uint32Array {
    if (this.#pages.size >= PAGES_MAX) this.#pages.delete(this.#pages.keys().next().value!);
    this.#page = new Uint32Array(PAGE_ROWS);
    this.#pageNumber = pageNumber;
    this.#pages.set(pageNumber, this.#page);
    return this.#page;
  }
}
