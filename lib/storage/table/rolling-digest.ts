/**
 * The digest is a checksum of the whole table that is cheap to keep up to date. Each row is hashed to a
 * number (`digestOfRow`), and the table's digest is the sum of these numbers. A write subtracts the row's old
 * number and adds the new one. Equal tables have equal digests. Different tables collide once in four billion
 * times.
 *
 * The digest is kept in memory only, so a scan of the table computes it after each start. That first scan has
 * nothing to compare with, so it can't tell whether rows were changed while the node was stopped. Only a
 * comparison with the primary's digest reveals such changes.
 *
 * Later scans compute the sum again. If it differs from the digest, another program or the disk has changed
 * rows.
 *
 * Writes continue during a scan. If the scan has already read the written row, the write corrects the scan's
 * sum. Otherwise the scan will read the new content anyway.
 *
 * Two alternatives were rejected:
 * - Storing each row's number in a column. An older release would write rows without updating the column.
 * - Hashing the stream of changes instead of the rows. A scan of the table could not verify that hash.
 *
 * Rows are identified by row id. A manual `VACUUM` renumbers them, which looks like damage until the node
 * restarts.
 */
/**
 * Sums of row digests are taken modulo this value. Adding a transaction's changes to a sum then never exceeds
 * JavaScript's safe integers.
 */
const SUM_MODULUS = 2 ** 48;

export function addDigests(sum: number, change: number): number {
  const result = (sum + change) % SUM_MODULUS;
  return result < 0 ? result + SUM_MODULUS : result;
}

export function formatDigest(sum: number): string {
  return sum.toString(16).padStart(12, '0');
}

export interface DigestSums {
  /** The sum of the digests of all rows. Undefined until the first full scan of the table has finished. */
  readonly all: number | undefined;
  readonly scanned: number;
}

export class RollingDigest {
  readonly #readRow: (rowId: number) => number;
  readonly #remembered = new RememberedRows();
  #sums: DigestSums = { all: undefined, scanned: 0 };
  #allChange = 0;
  #scannedChange = 0;
  /** The id of the last row that the current table scan has read, or 0 between scans. */
  #scannedRowId = 0;

  /** @param readRow returns the digest of a row as the table currently stores it. */
  constructor(readRow: (rowId: number) => number) {
    this.#readRow = readRow;
  }

  get scannedRowId(): number {
    return this.#scannedRowId;
  }

  /** The sum of all committed row digests, in hexadecimal. Null until the first full scan has finished. */
  get text(): string | null {
    return this.#sums.all === undefined ? null : formatDigest(this.#sums.all);
  }

  /**
   * Records how a write changes the table's digest. This method may have to read the old row, so call it
   * before the row is written.
   * @param digest the digest of the new row, or 0 for a delete.
   */
  note(rowId: number, digest: number, isNew: boolean): void {
    const isScanned = rowId <= this.#scannedRowId;
    // After a start, the first table scan builds the digest. Ignore the change if that scan has not reached
    // this row yet. The row's old content was never added to the digest, and the scan will add the new
    // content.
    if (this.#sums.all === undefined && !isScanned) return;
    const change = digest - (isNew ? 0 : this.#remembered.get(rowId) || this.#readRow(rowId));
    this.#allChange += change;
    if (isScanned) this.#scannedChange += change;
    this.#remembered.set(rowId, digest);
  }

  /** Adds the recorded row changes to the digest. Call it after their transaction has committed. */
  settle(): void {
    const { all, scanned } = this.#sums;
    this.#sums = {
      all: all === undefined ? undefined : addDigests(all, this.#allChange),
      scanned: addDigests(scanned, this.#scannedChange),
    };
    this.#allChange = 0;
    this.#scannedChange = 0;
  }

  /** Discards the uncommitted changes to the table's digest. Call it after a rollback. */
  forget(): void {
    this.#allChange = 0;
    this.#scannedChange = 0;
    this.#remembered.clear();
  }

  /** Records that the table scan has read a row, and adds the row's digest to the scan's sum. */
  scan(rowId: number, digest: number): void {
    if (this.#sums.all === undefined) this.#remembered.set(rowId, digest);
    this.#scannedChange += digest;
    this.#scannedRowId = rowId;
  }

  /**
   * Ends the running full table scan.
   * @returns whether the scanned rows add up to the table's expected digest. The first scan returns null,
   * because it only establishes that digest.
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
 * Caches the digest of each row, using four bytes per row.
 *
 * A write needs the digest of the row that it replaces. Without this cache, it would have to read that row
 * from the table, which makes a write 50% more expensive.
 */
class RememberedRows {
  readonly #pages = new Map<number, Uint32Array>();
  /**
   * The most recently used page of the cache. A page holds the digests of rows with consecutive ids. Rows are
   * written in id order, so the next access usually needs the same page.
   */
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
