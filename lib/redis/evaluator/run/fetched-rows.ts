/** Lets commands in a worker thread fetch rows and pages from the main thread on demand, while they run. */
import { KIB } from '../../../base/limits.ts';
import type { LRUCache } from 'lru-cache';
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Rows, StoredItem } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';
import type { GuessedRows } from './guessed-rows.ts';
import type { Fetched, Miss, ScriptRequest } from './script-messages.ts';

type Items = Map<Bytes, StoredItem | undefined>;

/** A read-through map: `get` tries to fetch a missing entry. `has` does not fetch. */
class FetchingMap<Value> extends Map<string, Value> {
  readonly #fetched: ReadonlyMap<string, Value>;
  readonly #onMiss: (key: string) => void;

  /** @param onMiss tries to add the key's value to `fetched`, synchronously. */
  constructor(fetched: ReadonlyMap<string, Value>, onMiss: (key: string) => void) {
    super();
    this.#fetched = fetched;
    this.#onMiss = onMiss;
  }

  override has(key: string): boolean {
    return this.#fetched.has(key);
  }

  override get(key: string): Value | undefined {
    if (!this.#fetched.has(key)) this.#onMiss(key);
    return this.#fetched.get(key);
  }
}

export class FetchedRows {
  readonly rows: Rows;
  readonly guesses: Items = new Map();
  readonly #items: Items;
  readonly #pages: Map<string, Bytes | undefined>;
  readonly #writtenPages: LRUCache<string, Bytes>;
  readonly #waitForAnswer: (miss: Miss) => Fetched;
  #mayAsk = true;

  /**
   * @param given the data that came with the commands.
   * @param waitsMax see `ScriptRequest`.
   * @param items receives all rows, given or fetched. It may hold rows from earlier runs.
   * @param writtenPages see `keepPages`.
   */
  constructor(
    given: ScriptRequest['rows'],
    waitsMax: number,
    items: Items,
    writtenPages: LRUCache<string, Bytes>,
    waitForAnswer: (miss: Miss) => Fetched,
    guessedRows?: GuessedRows,
  ) {
    given.items.forEach((item, key) =>
      items.set(key, given.lacksValues && item ? { ...item, lacksValue: true } : item),
    );
    this.#items = items;
    this.#pages = new Map(given.pages);
    this.#writtenPages = writtenPages;
    this.#waitForAnswer = waitForAnswer;
    const listings = new Map(given.listings);
    let waitCount = 0;
    const mayWait = (): boolean => (waitCount += 1) <= waitsMax;
    const tryToGuess = (key: Bytes): boolean => {
      const guess = guessedRows?.guess(key, given.nowMs);
      if (guess === undefined) return false;
      // Only WATCH needs a position, and watched rows are always given.
      const item = guess.row && { ...guess.row, position: '' };
      items.set(key, item);
      this.guesses.set(key, item);
      return true;
    };
    this.rows = {
      ...given,
      items: new FetchingMap(items, (key) => {
        if (!tryToGuess(key) && mayWait()) this.#fetchRows([key], true);
      }),
      listings: new FetchingMap(listings, (name) => {
        const { listing } = mayWait() ? this.#ask({ listing: name }) : {};
        if (listing !== undefined) listings.set(name, listing);
      }),
      pages: this.#pages,
      awaitPages: (key, ids) => this.#fetchPages(key, ids),
      awaitDeletedRows: (keys) => {
        if (given.waitsForDeletes !== true) return;
        const missing = keys.filter((key) => !items.has(key) && !tryToGuess(key));
        if (missing.length > 0 && mayWait()) this.#fetchRows(missing, false);
      },
    };
  }

  /** Fetches the rows that an incomplete evaluation has missed, for the next run. */
  fetchMissed({ reads, isIncomplete }: Evaluation): void {
    if (!isIncomplete) return;
    const withValues: Bytes[] = [];
    const withoutValues: Bytes[] = [];
    for (const [key, dependency] of reads) {
      const isKnown = this.#items.has(key);
      if (dependency === 'existence') {
        if (!isKnown) withoutValues.push(key);
      } else if (!isKnown || this.#items.get(key)?.lacksValue === true) withValues.push(key);
    }
    for (const keys of partsOf(withValues, COMMAND_LIMITS.partKeys)) this.#fetchRows(keys, true);
    for (const keys of partsOf(withoutValues, COMMAND_LIMITS.partKeys)) this.#fetchRows(keys, false);
  }

  /** Reloads changed keys. A key that was loaded without its value is reloaded without it too. */
  fetchAgain(keys: readonly Bytes[]): void {
    const needsValue = (key: Bytes): boolean => this.#items.get(key)?.lacksValue !== true;
    for (const [needsValues, alike] of Map.groupBy(keys, needsValue)) {
      for (const part of partsOf(alike, COMMAND_LIMITS.partKeys)) this.#fetchRows(part, needsValues);
    }
  }

  /** Caches the pages just written, because the next push or pop usually reads them. Pages are immutable. */
  keepPages({ writes }: Evaluation): void {
    for (const [key, item] of writes) {
      item?.pages?.forEach((page, id) =>
        this.#writtenPages.set(this.#nameOf(key, id), page, { size: page.length + KIB }),
      );
    }
  }

  /** A page is cached under its collection's key, so that the cache can't bypass a token's permissions. */
  #nameOf(key: Bytes, id: string): string {
    return JSON.stringify([this.rows.paging?.prefix, key, id]);
  }

  #fetchRows(keys: readonly Bytes[], needsValues: boolean): void {
    this.#ask({ keys, needsValues }).items?.forEach((item, key) => this.#items.set(key, item));
  }

  #fetchPages(key: Bytes, ids: readonly string[]): void {
    const lacking: string[] = [];
    for (const id of ids.filter((each) => !this.#pages.has(each))) {
      const written = this.#writtenPages.get(this.#nameOf(key, id));
      if (written === undefined) lacking.push(id);
      else this.#pages.set(id, written);
    }
    for (const pageIds of partsOf(lacking, COMMAND_LIMITS.partPages)) {
      const { pages } = this.#ask({ key, root: this.rows.items.get(key)!, pageIds });
      for (const id of pageIds) this.#pages.set(id, pages?.get(id));
    }
  }

  #ask(miss: Miss): Fetched {
    const fetched = this.#mayAsk ? this.#waitForAnswer(miss) : {};
    this.#mayAsk = Object.keys(fetched).length > 0;
    return fetched;
  }
}

function* partsOf<Item>(items: readonly Item[], size: number): Generator<Item[], void> {
  for (let start = 0; start < items.length; start += size) yield items.slice(start, start + size);
}
