/** Chooses the bits to flip. Uniform flips seldom hit the few bytes that hold a B-tree together, so others aim at them. */
import { readFileSync } from 'node:fs';
import Database from 'better-sqlite3';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { PREFIXES } from './sample-table.ts';

const PAGE_BYTES = 4096;
/** The first page begins with the file's header. */
const FILE_HEADER_BYTES = 100;

export const AIMS = [
  'page header',
  'cell count',
  'cell pointer',
  'child pointer',
  'expiry_blocks',
  'idempotency record',
  'evicted key',
  'undone key',
  'position',
] as const;

export type Aim = (typeof AIMS)[number] | 'uniform';

export interface Flip {
  readonly offset: number;
  readonly bit: number;
  /** Names the page and its tree. */
  readonly place: string;
}

interface Page {
  readonly tree: string;
  readonly type: 'internal' | 'leaf' | 'overflow';
  readonly start: number;
}

export class FlipTargets {
  readonly #file: Buffer;
  readonly #pages: readonly Page[];

  /** No node may have the table open. */
  constructor(path: string) {
    this.#file = readFileSync(path);
    const database = new Database(path);
    this.#pages = database
      .prepare<[], Page>('SELECT name AS tree, pagetype AS type, pgoffset AS start FROM dbstat')
      .all();
    database.close();
  }

  choose(aim: Aim, random: SeededRandom): Flip {
    const offset = this.#offsetFor(aim, random);
    const within = offset % PAGE_BYTES;
    const page = this.#pages.find(({ start }) => start === offset - within);
    const owner = page === undefined ? 'no tree' : `${page.tree}, ${page.type}`;
    const place = `byte ${within} of page ${(offset - within) / PAGE_BYTES + 1} (${owner})`;
    return { offset, bit: random.below(8), place };
  }

  #offsetFor(aim: Aim, random: SeededRandom): number {
    const page = (isWanted: (page: Page) => boolean = () => true): Page =>
      random.pick(this.#pages.filter((each) => each.type !== 'overflow' && isWanted(each)));
    switch (aim) {
      case 'uniform':
        return random.below(this.#file.length);
      case 'page header':
        return headerOf(page()) + random.below(8);
      case 'cell count':
        return headerOf(page()) + 4;
      case 'cell pointer':
        return this.#cellPointerIn(page(), random) + random.below(2);
      case 'child pointer': {
        // Only the last of a pointer's four bytes can lead to another page of so small a file.
        const parent = page(({ type }) => type === 'internal');
        const cell = parent.start + this.#file.readUInt16BE(this.#cellPointerIn(parent, random));
        return (random.chance(0.2) ? headerOf(parent) + 8 : cell) + 3;
      }
      case 'expiry_blocks':
        return this.#contentOf(
          page(({ tree }) => tree.includes('expiry_blocks')),
          random,
        );
      case 'idempotency record':
        return this.#contentOf(
          page(({ tree }) => tree.includes('answers')),
          random,
        );
      case 'position':
        return this.#contentOf(
          page(({ tree }) => /^(applied|epochs)/.test(tree)),
          random,
        );
      case 'evicted key':
        return this.#near(PREFIXES.evicted, random);
      case 'undone key':
        return this.#near(PREFIXES.undone, random);
    }
  }

  #cellPointerIn(page: Page, random: SeededRandom): number {
    const header = headerOf(page);
    const cellCount = this.#file.readUInt16BE(header + 3);
    return header + (page.type === 'internal' ? 12 : 8) + 2 * random.below(cellCount);
  }

  #contentOf(page: Page, random: SeededRandom): number {
    const contentStart = this.#file.readUInt16BE(headerOf(page) + 5);
    return page.start + contentStart + random.below(PAGE_BYTES - contentStart);
  }

  /** Returns an offset in a row or an index entry under the prefix, from its cell's header to its last column. */
  #near(prefix: string, random: SeededRandom): number {
    const keys = [...this.#file.toString('latin1').matchAll(new RegExp(prefix, 'g'))];
    return Math.min(random.pick(keys).index - 8 + random.below(56), this.#file.length - 1);
  }
}

function headerOf({ start }: Page): number {
  return start === 0 ? FILE_HEADER_BYTES : start;
}
