/**
 * A digest of the whole table that each write updates: the sum of one number for each row (`digestOfRow`). A
 * write subtracts the row's old number and adds the new one, so the order of rows does not matter. Equal
 * tables have equal digests; different tables collide once in four billion times.
 *
 * A scan of the table computes the first sum, in slices between transactions. A concurrent write changes the
 * scan's sum only if the scan has already read that row:
 *
 *   row id   1 ............ scanned ............ last
 *            in the scan's sum  │  still to be read
 *
 * Every later scan computes a second sum in the same way. If the two differ, another program or the disk has
 * changed rows.
 *
 * The sum lives in memory only, so the first scan after a start trusts the table. Changes made while the node
 * was stopped show in the comparison with the primary. A digest column would survive a restart, but would be
 * wrong after an older release has written to the table. A digest of the changes would be cheaper, but could
 * not be checked against the table.
 *
 * Rows are identified by row id. A manual `VACUUM` renumbers them, which looks like damage until the node
 * restarts.
 */

/** Sums are taken modulo this, so that adding a transaction's changes stays within the safe integers. */
const SUM_MODULUS = 2 ** 48;

export function addDigests(sum: number, change: number): number {
  const result = (sum + change) % SUM_MODULUS;
  return result < 0 ? result + SUM_MODULUS : result;
}

export function formatDigest(sum: number): string {
  return sum.toString(16).padStart(12, '0');
}

export interface DigestSums {
  /** The sum of all rows. Undefined until the first scan has finished. */
  readonly all: number | undefined;
  readonly scanned: number;
}

export class RollingDigest {
  readonly #readRow: (rowId: number) => number;
  readonly #remembered = new RememberedRows();
  #sums: DigestSums;
  #allChange = 0;
  #scannedChange = 0;
  /** The current scan has read the rows up to this id. */
  #scannedRowId = 0;

  /**
   * @param readRow returns the digest of a row as the table currently stores it.
   * @param sum the sum of all rows, if it is already known.
   */
  constructor(readRow: (rowId: number) => number, sum?: number) {
    this.#readRow = readRow;
    this.#sums = { all: sum, scanned: 0 };
  }

  /** The sum of all rows as of the last `settle`. Undefined until the first scan has finished. */
  get sum(): number | undefined {
    return this.#sums.all;
  }

  get scannedRowId(): number {
    return this.#scannedRowId;
  }

  /** The sum in hexadecimal as of the last `settle`. Null until the first scan has finished. */
  get text(): string | null {
    return this.#sums.all === undefined ? null : formatDigest(this.#sums.all);
  }

  /** Records a change of a row; call it before writing the row. For a delete, `digest` is 0. */
  note(rowId: number, digest: number, isNew: boolean): void {
    const isScanned = rowId <= this.#scannedRowId;
    // The first scan has not reached this row yet, and will read its new content.
    if (this.#sums.all === undefined && !isScanned) return;
    const change = digest - (isNew ? 0 : this.#remembered.get(rowId) || this.#readRow(rowId));
    this.#allChange += change;
    if (isScanned) this.#scannedChange += change;
    this.#remembered.set(rowId, digest);
  }

  /** Adds the recorded changes to the sums, after their transaction has committed. */
  settle(): void {
    const { all, scanned } = this.#sums;
    this.#sums = {
      all: all === undefined ? undefined : addDigests(all, this.#allChange),
      scanned: addDigests(scanned, this.#scannedChange),
    };
    this.#allChange = 0;
    this.#scannedChange = 0;
  }

  /** Discards the recorded changes, after their transaction was rolled back. */
  forget(): void {
    this.#allChange = 0;
    this.#scannedChange = 0;
    this.#remembered.clear();
  }

  /** Adds the next row that the scan has read. */
  scan(rowId: number, digest: number): void {
    if (this.#sums.all === undefined) this.#remembered.set(rowId, digest);
    this.#scannedChange += digest;
    this.#scannedRowId = rowId;
  }

  /**
   * Ends the current scan.
   * @returns whether its sum equals the sum that writes have maintained; null after the first scan.
   */
  endScan(): boolean | null {
    this.settle();
    const { all, scanned } = this.#sums;
    this.#sums = { all: all ?? scanned, scanned: 0 };
    this.#scannedRowId = 0;
    return all === undefined ? null : all === scanned;
  }
}

const PAGE_ROWS = 4096;
/** Limits the cache of row digests to 64 MiB, or 16 million rows. */
const PAGES_MAX = 4096;

/**
 * Caches row digests, four bytes each, because rereading a row before overwriting it would cost half as much
 * as the write. An evicted digest can be computed from the table again.
 */
class RememberedRows {
  readonly #pages = new Map<number, Uint32Array>();
  /** The most recently used page. Rows are written in id order, so most accesses hit it. */
  #page: Uint32Array = new Uint32Array(PAGE_ROWS);
  #pageNumber = -1;

  /** Returns the row's digest, or 0 if it is not cached. */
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
