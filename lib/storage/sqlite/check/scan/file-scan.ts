/**
 * Checks a database file by reading it once from start to end. The format is that of sqlite.org/fileformat2.html.
 *
 * SQLite's own checks walk each B-tree in key order, and look up each row in each index. With random keys, that
 * is a random read for each page or row. This scan takes each page as it comes:
 *
 * - The pointer map names the page's parent. The parent gives its tree, its depth and the bounds of its keys.
 * - Each page must be referenced exactly once.
 * - The entries of each index must have the same checksum as the entries that the rows call for.
 *
 * Only parents and overflow pages are read out of order, and the parents are cached.
 *
 * Apart from a row that fails its checksum, the scan can only accept a file. It gives up at anything that it does not expect, and the caller then asks
 * SQLite. So the scan may be stricter than SQLite, but never more lenient.
 */
import SqliteDatabase from 'better-sqlite3';
import { closeSync, openSync, statSync } from 'node:fs';
import { isShiplogError } from '../../../../base/errors.ts';
import { assertSchema } from '../../format/schema-check.ts';
import { openUnchecked } from '../../format/sqlite-connection.ts';
import { BtreePage, OVERFLOW_BYTES, PAGE_NUMBER_BYTES } from './btree-page.ts';
import { PAGE_BYTES, PageFile, ROLE } from './page-file.ts';
import { RecordReader } from './record-reader.ts';
import { slackShareOf } from './slack-share.ts';
import { type IndexTree, type TableTree, type Tree, type TreeChecks, readTrees } from './trees.ts';
import { UnexpectedContent, ensure } from './unexpected-content.ts';

export interface ScanOptions extends TreeChecks {
  /** Overwrites all unused bytes with zeros, because they may hold deleted data. */
  readonly erasesUnused?: boolean;
  /** Is told now and then how many of the file's first bytes the scan will not change any more. */
  readonly onProgress?: (finalBytes: number) => void;
}

const PAGES_PER_REPORT = 256;
/** These pages take 32 MiB, and are the parents of about a million others. */
const CACHED_PARENTS_MAX = 8192;
/** SQLite can't read a tree of 20 levels. This limit also ends a cycle of parents. */
const DEPTH_MAX = 18;
const RECORD_HEADER_BYTES_MIN = 2;

/** Offsets in the file's header. */
const HEADER = {
  pageSize: 16,
  reservedBytes: 20,
  pageCount: 28,
  firstFreePage: 32,
  freePageCount: 36,
  schemaFormat: 44,
  lastRootPage: 52,
  encoding: 56,
} as const;
const SCHEMA_FORMAT = 4;
const UTF8 = 1;

/**
 * Returns true if the file is a sound Shiplog database, and false if SQLite must judge it. This process must
 * have no connection to the file: see sqlite-connection.ts.
 * @throws DamagedRowError if `checksRows` is set.
 */
export function scanFile(path: string, options: ScanOptions): boolean {
  return accepts(path, options.erasesUnused === true ? 'r+' : 'r', (file) => {
    new FileScan(file, treesOf(path, options), options).run();
  });
}

/** Returns false if a vacuum would shrink the file by more than `slackShareMax`, or if SQLite must judge it. */
export function isCompact(path: string, slackShareMax: number): boolean {
  return accepts(path, 'r', (file) => ensure(slackShareOf(file) <= slackShareMax));
}

function accepts(path: string, mode: 'r' | 'r+', check: (file: PageFile) => void): boolean {
  let descriptor: number | undefined;
  try {
    // The scan would not see the pages in SQLite's WAL.
    ensure((statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0) === 0);
    descriptor = openSync(path, mode);
    check(new PageFile(descriptor));
    return true;
  } catch (error) {
    const isAboutContent =
      error instanceof UnexpectedContent ||
      error instanceof SqliteDatabase.SqliteError ||
      isShiplogError(error, 'data-directory-invalid');
    if (isAboutContent) return false;
    throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function treesOf(path: string, checks: TreeChecks): ReadonlyMap<number, Tree> {
  const database = openUnchecked(path, { readonly: true });
  try {
    assertSchema(database, path);
    return readTrees(database, checks);
  } finally {
    database.close();
  }
}

/** A cell of an interior page, which bounds the keys of the two children beside it. */
interface Divider {
  readonly page: BtreePage;
  readonly cell: number;
}

/** Where a page is in its tree. */
interface Place {
  readonly tree: Tree;
  readonly depth: number;
  readonly low: Divider | undefined;
  readonly high: Divider | undefined;
}

interface Parent extends Place {
  readonly page: BtreePage;
  readonly children: Uint32Array;
}

class FileScan {
  readonly #file: PageFile;
  readonly #trees: ReadonlyMap<number, Tree>;
  readonly #erasesUnused: boolean;
  readonly #onProgress: ScanOptions['onProgress'];
  readonly #parents = new Map<number, Parent>();
  readonly #leafDepths = new Map<Tree, number>();
  /** One bit for each page. */
  readonly #referenced: Uint8Array;
  #referenceCount = 0;
  /** The scan will not change the pages up to this one. */
  #lastFinalPage = 0;
  readonly #records = [new RecordReader(), new RecordReader()] as const;

  constructor(
    file: PageFile,
    trees: ReadonlyMap<number, Tree>,
    { erasesUnused = false, onProgress }: ScanOptions,
  ) {
    this.#file = file;
    this.#trees = trees;
    this.#erasesUnused = erasesUnused;
    this.#onProgress = onProgress;
    this.#referenced = new Uint8Array((file.pageCount >>> 3) + 1);
  }

  run(): void {
    this.#checkHeader();
    for (const root of this.#trees.keys()) this.#reference(root, ROLE.root, 0);
    let usedCount = 0;
    for (const number of this.#file.inOrder()) {
      const { role } = this.#file.pointerOf(number);
      if (role !== ROLE.none) usedCount += 1;
      if (role === ROLE.root || role === ROLE.child) this.#checkPage(number);
      if (number % PAGES_PER_REPORT === 0) this.#onProgress?.(this.#finalBytesThrough(number));
    }
    ensure(this.#referenceCount === usedCount);
    for (const tree of this.#trees.values()) ensure(tree.isTable || tree.matchesRows);
  }

  /** The end of an overflow page is erased with its cell, which may come later in the file. */
  #finalBytesThrough(scannedPage: number): number {
    for (; this.#lastFinalPage < scannedPage; this.#lastFinalPage += 1) {
      const number = this.#lastFinalPage + 1;
      const { role } = this.#file.pointerOf(number);
      if ((role === ROLE.firstOverflow || role === ROLE.laterOverflow) && !this.#isReferenced(number)) break;
    }
    return this.#lastFinalPage * PAGE_BYTES;
  }

  /** SQLite has checked the other fields when it opened the file. */
  #checkHeader(): void {
    const header = this.#file.page(1);
    ensure(
      header.readUInt16BE(HEADER.pageSize) === PAGE_BYTES &&
        header[HEADER.reservedBytes] === 0 &&
        header.readUInt32BE(HEADER.pageCount) === this.#file.pageCount &&
        header.readUInt32BE(HEADER.firstFreePage) === 0 &&
        header.readUInt32BE(HEADER.freePageCount) === 0 &&
        header.readUInt32BE(HEADER.schemaFormat) === SCHEMA_FORMAT &&
        header.readUInt32BE(HEADER.lastRootPage) === Math.max(...this.#trees.keys()) &&
        header.readUInt32BE(HEADER.encoding) === UTF8,
    );
  }

  #checkPage(number: number): void {
    const page = new BtreePage(number, this.#file.page(number));
    const place = this.#placeOf(number);
    const { tree, depth } = place;
    ensure(page.isTable === tree.isTable && (page.cellCount > 0 || (page.isLeaf && depth === 0)));
    const unused = page.checkLayout();
    if (page.isLeaf) {
      ensure((this.#leafDepths.get(tree) ?? depth) === depth);
      this.#leafDepths.set(tree, depth);
    } else {
      for (const child of page.children()) this.#reference(child, ROLE.child, number);
    }
    if (tree.isTable) this.#checkRows(page, tree, place);
    else if (tree.isCompared) this.#checkEntries(page, tree, place);
    else this.#countEntries(page, tree);
    if (this.#erasesUnused) this.#file.erase(number, page.bytes, unused);
  }

  #checkRows(page: BtreePage, table: TableTree, { low, high }: Place): void {
    const [row] = this.#records;
    let lastRowId = low === undefined ? -1 : rowIdOf(low);
    for (let cell = 0; cell < page.cellCount; cell += 1) {
      page.goTo(cell);
      ensure(page.rowId > lastRowId);
      lastRowId = page.rowId;
      if (page.isLeaf) table.addRow(this.#read(row, page, true), page.rowId);
    }
    ensure(high === undefined || lastRowId <= rowIdOf(high));
  }

  #checkEntries(page: BtreePage, index: IndexTree, { low, high }: Place): void {
    const { orderedFieldCount } = index;
    let previous = low && this.#readDivider(this.#records[1], low);
    for (let cell = 0; cell < page.cellCount; cell += 1) {
      page.goTo(cell);
      const entry = this.#read(this.#records[cell % 2]!, page, true);
      index.addEntry(entry);
      ensure(previous?.isBefore(entry, orderedFieldCount) !== false);
      previous = entry;
    }
    if (high === undefined) return;
    ensure(
      previous!.isBefore(this.#readDivider(this.#records[page.cellCount % 2]!, high), orderedFieldCount),
    );
  }

  #countEntries(page: BtreePage, index: IndexTree): void {
    for (let cell = 0; cell < page.cellCount; cell += 1) {
      page.goTo(cell);
      ensure(page.recordBytes > 0 && page.bytes[page.recordStart]! >= RECORD_HEADER_BYTES_MIN);
      if (page.localBytes < page.recordBytes) this.#joinOverflow(page, true);
    }
    index.countEntries(page.cellCount);
  }

  #readDivider(record: RecordReader, { page, cell }: Divider): RecordReader {
    page.goTo(cell);
    return this.#read(record, page, false);
  }

  /**
   * Reads the record of the page's chosen cell.
   * @param isOwnPage false if the cell is read as a bound of another page. Its overflow pages count only once.
   */
  #read(record: RecordReader, page: BtreePage, isOwnPage: boolean): RecordReader {
    if (page.localBytes === page.recordBytes) record.read(page.bytes, page.recordStart, page.recordBytes);
    else record.read(this.#joinOverflow(page, isOwnPage), 0, page.recordBytes);
    return record;
  }

  #joinOverflow(page: BtreePage, isOwnPage: boolean): Buffer {
    const joined = Buffer.allocUnsafe(page.recordBytes);
    let filled = page.bytes.copy(joined, 0, page.recordStart, page.recordStart + page.localBytes);
    let [previous, number] = [page.number, page.overflowPage];
    while (filled < joined.length) {
      const role = previous === page.number ? ROLE.firstOverflow : ROLE.laterOverflow;
      if (isOwnPage) this.#reference(number, role, previous);
      ensure(number !== 0);
      const bytes = this.#file.page(number);
      const count = bytes.copy(joined, filled, PAGE_NUMBER_BYTES);
      if (isOwnPage && this.#erasesUnused && count < OVERFLOW_BYTES) {
        this.#file.erase(number, bytes, [PAGE_NUMBER_BYTES + count, PAGE_BYTES]);
      }
      filled += count;
      [previous, number] = [number, bytes.readUInt32BE(0)];
    }
    ensure(number === 0);
    return joined;
  }

  #reference(number: number, role: number, parent: number): void {
    const pointer = this.#file.pointerOf(number);
    ensure(pointer.role === role && pointer.parent === parent && !this.#isReferenced(number));
    this.#referenced[number >>> 3]! |= 1 << (number & 7);
    this.#referenceCount += 1;
  }

  #isReferenced(number: number): boolean {
    return (this.#referenced[number >>> 3]! & (1 << (number & 7))) !== 0;
  }

  #placeOf(number: number, levelsBelow = 0): Place {
    const pointer = this.#file.pointerOf(number);
    if (pointer.role === ROLE.root) {
      const tree = this.#trees.get(number);
      ensure(tree !== undefined);
      return { tree, depth: 0, low: undefined, high: undefined };
    }
    ensure(pointer.role === ROLE.child && levelsBelow < DEPTH_MAX);
    const { tree, depth, low, high, page, children } = this.#parent(pointer.parent, levelsBelow + 1);
    const cell = children.indexOf(number);
    ensure(cell >= 0 && depth < DEPTH_MAX);
    return {
      tree,
      depth: depth + 1,
      low: cell === 0 ? low : { page, cell: cell - 1 },
      high: cell === page.cellCount ? high : { page, cell },
    };
  }

  #parent(number: number, levelsBelow: number): Parent {
    const cached = this.#parents.get(number);
    if (cached !== undefined) return cached;
    const place = this.#placeOf(number, levelsBelow);
    const page = new BtreePage(number, this.#file.copyOfPage(number));
    ensure(!page.isLeaf);
    const parent = { ...place, page, children: page.children() };
    if (this.#parents.size >= CACHED_PARENTS_MAX) this.#parents.clear();
    this.#parents.set(number, parent);
    return parent;
  }
}

function rowIdOf({ page, cell }: Divider): number {
  page.goTo(cell);
  return page.rowId;
}
