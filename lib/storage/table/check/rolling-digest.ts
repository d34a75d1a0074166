/**
 * A checksum of the whole table that is cheap to keep up to date. It is the sum of the rows' hashes
 * (`digestOfRow`), so a write subtracts the row's old hash and adds the new one. Different tables collide
 * once in four billion times.
 *
 * The digest is kept in memory only, so a scan of the table computes it after each start. That scan can't
 * tell whether rows were changed while the node was stopped. Only a comparison with the primary's digest can.
 * If a later scan's sum differs from the digest, another program or the disk has changed rows.
 *
 * Writes continue during a scan. If the scan has already read the written row, the write corrects the scan's
 * sum. Otherwise the scan will read the new content anyway.
 *
 * A damaged row counts with the hash that it had when it was sound. If that hash is not remembered, the digest is
 * unknown until a scan finds all rows sound. So damage never makes an intact replica differ from its primary.
 *
 * The hashes are of rows and not of the stream of changes, because a scan could not verify the latter.
 *
 * Rows are identified by row id. A manual `VACUUM` renumbers them, which looks like damage until the node
 * restarts.
 */
import { memoryScale } from '../../../env/memory-limit.ts';

/** With this modulus, adding a transaction's changes to a sum never exceeds JavaScript's safe integers. */
const SUM_MODULUS = 2 ** 48;

export function addDigests(sum: number, change: number): number {
  const result = (sum + change) % SUM_MODULUS;
  return result < 0 ? result + SUM_MODULUS : result;
}

export function formatDigest(sum: number): string {
  return sum.toString(16).padStart(12, '0');
}

export interface DigestSums {
  /** Undefined until the first scan has finished. */
  readonly all: number | undefined;
  readonly scanned: number;
}

export class RollingDigest {
  readonly #readRow: (rowId: number) => number | undefined;
  readonly #remembered = new RememberedRows();
  #sums: DigestSums = { all: undefined, scanned: 0 };
  #allChange = 0;
  #scannedChange = 0;
  /** The id of the last row that the current table scan has read, or 0 between scans. */
  #scannedRowId = 0;
  /** True if the current scan's sum lacks the hash of a damaged row. */
  #isScanSpoiled = false;

  /** @param readRow returns the digest of a row as the table currently stores it, or undefined if it is damaged. */
  constructor(readRow: (rowId: number) => number | undefined) {
    this.#readRow = readRow;
  }

  get scannedRowId(): number {
    return this.#scannedRowId;
  }

  /** The committed digest in hex. Null while it is unknown. */
  get text(): string | null {
    return this.#sums.all === undefined ? null : formatDigest(this.#sums.all);
  }

  /**
   * Call this before the row is written, because it may have to read the old row.
   * @param digest the digest of the new row, or 0 for a delete.
   */
  note(rowId: number, digest: number, isNew: boolean): void {
    const isScanned = rowId <= this.#scannedRowId;
    // The first scan has not added this row's old content, and will add the new one.
    if (this.#sums.all === undefined && !isScanned) return;
    const before = isNew ? 0 : this.#remembered.get(rowId) || this.#readRow(rowId);
    if (before === undefined) return this.discard();
    const change = digest - before;
    this.#allChange += change;
    if (isScanned) this.#scannedChange += change;
    this.#remembered.set(rowId, digest);
  }

  /** Call this after the transaction has committed. */
  settle(): void {
    const { all, scanned } = this.#sums;
    this.#sums = {
      all: all === undefined ? undefined : addDigests(all, this.#allChange),
      scanned: addDigests(scanned, this.#scannedChange),
    };
    this.#allChange = 0;
    this.#scannedChange = 0;
  }

  /** Call this after a rollback. */
  forget(): void {
    this.#allChange = 0;
    this.#scannedChange = 0;
    this.#remembered.clear();
  }

  /** Makes the digest unknown until the end of the next scan that begins. */
  discard(): void {
    this.#sums = { ...this.#sums, all: undefined };
    this.#isScanSpoiled = true;
  }

  beginScan(): void {
    this.#sums = { ...this.#sums, scanned: 0 };
    this.#scannedChange = 0;
    this.#scannedRowId = 0;
    this.#isScanSpoiled = false;
  }

  /**
   * Adds a row that the scan has read.
   * @param digest undefined if the row is damaged.
   */
  scan(rowId: number, digest: number | undefined): void {
    this.#scannedRowId = rowId;
    const isKnown = this.#sums.all !== undefined;
    const counted = digest ?? (isKnown ? this.#remembered.get(rowId) : 0);
    if (counted === 0) return this.discard();
    if (!isKnown) this.#remembered.set(rowId, counted);
    this.#scannedChange += counted;
  }

  /** Returns whether the scanned rows add up to the digest, or null if the digest was unknown. */
  endScan(): boolean | null {
    this.settle();
    const { all, scanned } = this.#sums;
    this.#sums = { all: this.#isScanSpoiled ? undefined : (all ?? scanned), scanned: 0 };
    this.#scannedRowId = 0;
    return all === undefined ? null : all === scanned;
  }
}

const PAGE_ROWS = 4096;
/** Limits the cache of row digests to 64 MiB, or 16 million rows. A small memory allows less. */
const PAGES_MAX = 4096;

/**
 * Caches each row's digest in four bytes. Otherwise a write would have to read the row that it replaces, and
 * cost 50% more.
 */
class RememberedRows {
  readonly #pages = new Map<number, Uint32Array>();
  readonly #pagesMax = PAGES_MAX * memoryScale();
  /** The page that was used last. Rows are written in id order, so the next access usually needs it too. */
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
    if (this.#pages.size >= this.#pagesMax) this.#pages.delete(this.#pages.keys().next().value!);
    this.#page = new Uint32Array(PAGE_ROWS);
    this.#pageNumber = pageNumber;
    this.#pages.set(pageNumber, this.#page);
    return this.#page;
  }
}
