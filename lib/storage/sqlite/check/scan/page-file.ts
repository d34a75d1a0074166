/**
 * The pages of a database file with auto-vacuum. Such a file has a pointer map, which gives the role and the
 * parent of each page. The map takes every 820th page, and describes the pages up to the next such page.
 */
import { fstatSync, readSync, writeSync } from 'node:fs';
import { pageBytesIn } from '../../copy/snapshot-trailer.ts';
import { ensure } from './unexpected-content.ts';

export const PAGE_BYTES = 4096;

/** The roles in the pointer map. The map's own pages have none. */
export const ROLE = { none: 0, root: 1, firstOverflow: 3, laterOverflow: 4, child: 5 } as const;

const MAP_ENTRY_BYTES = 5;
const FIRST_MAP_PAGE = 2;
const MAP_INTERVAL = Math.floor(PAGE_BYTES / MAP_ENTRY_BYTES) + 1;
/** This many pages of the map take 8 MiB, and describe a file of 6 GiB. */
const CACHED_MAP_PAGES_MAX = 2048;
/** SQLite leaves the page at 1 GiB unused, because it takes its file locks there. */
const LOCK_PAGE = 2 ** 30 / PAGE_BYTES + 1;
const PAGES_PER_READ = 256;
const ZEROS = Buffer.alloc(PAGE_BYTES);

export class PageFile {
  readonly pageCount: number;
  readonly #descriptor: number;
  readonly #mapPages = new Map<number, Buffer>();
  readonly #buffer = Buffer.allocUnsafe(PAGES_PER_READ * PAGE_BYTES);
  #firstBuffered = 1;
  #bufferedCount = 0;

  constructor(descriptor: number) {
    this.#descriptor = descriptor;
    this.pageCount = pageBytesIn(fstatSync(descriptor).size) / PAGE_BYTES;
    ensure(Number.isInteger(this.pageCount));
  }

  /** Yields every page number, and reads ahead for `page`. */
  *inOrder(): Generator<number> {
    for (let first = 1; first <= this.pageCount; first += PAGES_PER_READ) {
      this.#firstBuffered = first;
      this.#bufferedCount = Math.min(PAGES_PER_READ, this.pageCount + 1 - first);
      this.#read(first, this.#buffer.subarray(0, this.#bufferedCount * PAGE_BYTES));
      for (let index = 0; index < this.#bufferedCount; index += 1) yield first + index;
    }
  }

  /** The bytes are valid until `inOrder` goes on. */
  page(number: number): Buffer {
    const index = number - this.#firstBuffered;
    if (index < 0 || index >= this.#bufferedCount) return this.copyOfPage(number);
    return this.#buffer.subarray(index * PAGE_BYTES, (index + 1) * PAGE_BYTES);
  }

  copyOfPage(number: number): Buffer {
    return this.#read(number, Buffer.allocUnsafe(PAGE_BYTES));
  }

  pointerOf(number: number): { readonly role: number; readonly parent: number } {
    ensure(number >= 1 && number <= this.pageCount);
    if (number === 1) return { role: ROLE.root, parent: 0 };
    const index = (number - FIRST_MAP_PAGE) % MAP_INTERVAL;
    if (index === 0 || number === LOCK_PAGE) return { role: ROLE.none, parent: 0 };
    const map = this.#mapPage(number - index);
    const at = (index - 1) * MAP_ENTRY_BYTES;
    ensure(map[at] !== ROLE.none);
    return { role: map[at]!, parent: map.readUInt32BE(at + 1) };
  }

  /** Overwrites ranges of a page with zeros. `ranges` holds the start and the end of each. */
  erase(number: number, page: Buffer, ranges: readonly number[]): void {
    let isChanged = false;
    for (let index = 0; index < ranges.length; index += 2) {
      const [start, end] = [ranges[index]!, ranges[index + 1]!];
      isChanged ||= page.compare(ZEROS, start, end, start, end) !== 0;
      if (isChanged) page.fill(0, start, end);
    }
    if (!isChanged) return;
    for (let at = 0; at < PAGE_BYTES;) {
      at += writeSync(this.#descriptor, page, at, PAGE_BYTES - at, (number - 1) * PAGE_BYTES + at);
    }
  }

  #mapPage(number: number): Buffer {
    let page = this.#mapPages.get(number);
    if (page === undefined) {
      if (this.#mapPages.size >= CACHED_MAP_PAGES_MAX) this.#mapPages.clear();
      page = this.copyOfPage(number);
      this.#mapPages.set(number, page);
    }
    return page;
  }

  #read(first: number, target: Buffer): Buffer {
    ensure(readSync(this.#descriptor, target, 0, target.length, (first - 1) * PAGE_BYTES) === target.length);
    return target;
  }
}
