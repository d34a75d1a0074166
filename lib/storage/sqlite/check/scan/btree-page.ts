/**
 * One page of a B-tree, with a cursor on its cells.
 *
 *   header | offsets of the cells | unused | cells, free blocks, and fragments of up to 3 bytes
 *
 * A cell has a child page unless it is in a leaf, and a row id if it is in a table. It has a record unless it
 * is in an interior page of a table. The end of a long record lies in a chain of overflow pages.
 */
import { LIMITS } from '../../../../base/limits.ts';
import { PAGE_BYTES } from './page-file.ts';
import { ensure } from './unexpected-content.ts';
import { sizeOfVarint, varintAt } from './varint.ts';

/** An overflow page begins with the number of the next one. */
export const PAGE_NUMBER_BYTES = 4;
export const OVERFLOW_BYTES = PAGE_BYTES - PAGE_NUMBER_BYTES;

const RECORD_BYTES_MAX = 2 * LIMITS.valueBytesMax;
const FILE_HEADER_BYTES = 100;
const TYPE = { index: 2, table: 5, leafFlag: 8 } as const;
const HEADER = { firstFreeBlock: 1, cellCount: 3, contentStart: 5, fragmentBytes: 7, lastChild: 8 } as const;
/** The size of a free block's header, and the least size of a cell. */
const BLOCK_BYTES_MIN = 4;
/** How much of a record stays in its cell, by SQLite's formulas for pages of 4096 bytes. */
const LOCAL_BYTES = { min: 489, indexMax: 1002, tableMax: 4061 } as const;

/** For each offset at which a cell or a free block begins, its end. All pages share this scratch space. */
const blockEnds = new Uint16Array(PAGE_BYTES);

export class BtreePage {
  readonly number: number;
  readonly bytes: Buffer;
  readonly isLeaf: boolean;
  readonly isTable: boolean;
  readonly cellCount: number;
  /** The fields of the cell that `goTo` has chosen. */
  rowId = 0;
  recordStart = 0;
  recordBytes = 0;
  localBytes = 0;
  readonly #header: number;
  readonly #offsetsStart: number;
  readonly #contentStart: number;
  #cellEnd = 0;

  constructor(number: number, bytes: Buffer) {
    this.number = number;
    this.bytes = bytes;
    this.#header = number === 1 ? FILE_HEADER_BYTES : 0;
    const type = bytes[this.#header]! & ~TYPE.leafFlag;
    ensure(type === TYPE.table || type === TYPE.index);
    this.isTable = type === TYPE.table;
    this.isLeaf = type !== bytes[this.#header];
    this.cellCount = this.#uint16(this.#header + HEADER.cellCount);
    this.#offsetsStart = this.#header + HEADER.lastChild + (this.isLeaf ? 0 : PAGE_NUMBER_BYTES);
    this.#contentStart = this.#uint16(this.#header + HEADER.contentStart);
    ensure(this.#offsetsEnd <= this.#contentStart && this.#contentStart <= PAGE_BYTES);
  }

  /** The first overflow page of the chosen cell, if `localBytes` is less than `recordBytes`. */
  get overflowPage(): number {
    return this.bytes.readUInt32BE(this.#cellEnd - PAGE_NUMBER_BYTES);
  }

  /** Returns the children of an interior page. Cell `n` separates the children `n` and `n + 1`. */
  children(): Uint32Array {
    const children = new Uint32Array(this.cellCount + 1);
    for (let cell = 0; cell < this.cellCount; cell += 1) {
      children[cell] = this.bytes.readUInt32BE(this.#startOf(cell));
    }
    children[this.cellCount] = this.bytes.readUInt32BE(this.#header + HEADER.lastChild);
    return children;
  }

  goTo(cell: number): void {
    const start = this.#startOf(cell);
    let at = this.isLeaf ? start : start + PAGE_NUMBER_BYTES;
    if (this.isLeaf || !this.isTable) {
      const recordBytes = varintAt(this.bytes, at);
      ensure(recordBytes <= RECORD_BYTES_MAX);
      this.recordBytes = recordBytes | 0;
      at += sizeOfVarint(this.recordBytes);
    }
    if (this.isTable) {
      this.rowId = varintAt(this.bytes, at);
      at += sizeOfVarint(this.rowId);
    }
    this.recordStart = at;
    this.localBytes = localBytesOf(this.recordBytes, this.isTable);
    this.#cellEnd = at + this.localBytes + (this.localBytes < this.recordBytes ? PAGE_NUMBER_BYTES : 0);
    ensure(this.#cellEnd >= start + BLOCK_BYTES_MIN && this.#cellEnd <= PAGE_BYTES);
  }

  /**
   * Checks that cells, free blocks and fragments fill the page without overlap.
   * @returns the start and the end of each range that holds no data.
   */
  checkLayout(): number[] {
    blockEnds.fill(0);
    const unused = [this.#offsetsEnd, this.#contentStart];
    for (let cell = 0; cell < this.cellCount; cell += 1) {
      this.goTo(cell);
      blockEnds[this.#startOf(cell)] = this.#cellEnd;
    }
    let blockCount = this.cellCount;
    let startMin = this.#contentStart;
    for (let at = this.#uint16(this.#header + HEADER.firstFreeBlock); at !== 0; at = this.#uint16(at)) {
      ensure(at >= startMin && at <= PAGE_BYTES - BLOCK_BYTES_MIN);
      const end = at + this.#uint16(at + 2);
      ensure(end >= at + BLOCK_BYTES_MIN && end <= PAGE_BYTES);
      blockEnds[at] = end;
      blockCount += 1;
      unused.push(at + BLOCK_BYTES_MIN, end);
      startMin = end + BLOCK_BYTES_MIN;
    }
    // This walk misses a block that begins within another one, and the count shows that.
    let fragmentBytes = 0;
    for (let at = this.#contentStart; at < PAGE_BYTES;) {
      if (blockEnds[at] === 0) {
        unused.push(at, at + 1);
        fragmentBytes += 1;
        at += 1;
      } else {
        blockCount -= 1;
        at = blockEnds[at]!;
      }
    }
    ensure(blockCount === 0 && fragmentBytes === this.bytes[this.#header + HEADER.fragmentBytes]);
    return unused;
  }

  get #offsetsEnd(): number {
    return this.#offsetsStart + 2 * this.cellCount;
  }

  #startOf(cell: number): number {
    const start = this.#uint16(this.#offsetsStart + 2 * cell);
    ensure(start >= this.#contentStart && start <= PAGE_BYTES - BLOCK_BYTES_MIN);
    return start;
  }

  #uint16(at: number): number {
    return (this.bytes[at]! << 8) | this.bytes[at + 1]!;
  }
}

function localBytesOf(recordBytes: number, isTable: boolean): number {
  const max = isTable ? LOCAL_BYTES.tableMax : LOCAL_BYTES.indexMax;
  if (recordBytes <= max) return recordBytes;
  const fillingLastPage = LOCAL_BYTES.min + ((recordBytes - LOCAL_BYTES.min) % OVERFLOW_BYTES);
  return fillingLastPage <= max ? fillingLastPage : LOCAL_BYTES.min;
}
