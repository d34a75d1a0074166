/** Finds the large collections that lack a page, among rows that come in the order of their keys. */
import { counted } from '../base/counted.ts';
import { KIB } from '../base/limits.ts';
import { hasIndex, isIntact, pagesOf } from './page-walk.ts';
import { isAmongPages, isPageKey, splitPageKey } from './pages.ts';
import type { Value } from './value.ts';

export interface DamagedCollections {
  readonly count: number;
  /** The keys of the first ones, or of all if they are few. */
  readonly keys: readonly string[];
}

interface OpenRoot {
  readonly key: string;
  readonly value: Value;
  /** The intact pages that have come so far. Only an index page keeps its value here. */
  readonly pages: Map<string, Value | undefined>;
}

/** A client looks for an export's footer in the last 16 KiB, so the named keys may take only a part of that. */
const NAMED_BYTES_MAX = 8 * KIB;

export class DamageSearch {
  /**
   * The roots of the collections whose pages may still follow. There can be several, because in rare cases
   * another root sorts between a root and its pages.
   */
  readonly #roots: OpenRoot[] = [];
  readonly #damaged = { count: 0, keys: [] as string[] };
  #namedBytes = 0;

  add(rowKey: string | Buffer, value: Value): void {
    if (this.#roots.length === 0 && !hasIndex(value)) return;
    const key = rowKey.toString();
    while (this.#roots.length > 0 && !isAmongPages(key, this.#roots.at(-1)!.key)) this.#closeRoot();
    if (!isPageKey(key)) {
      if (hasIndex(value)) this.#roots.push({ key, value, pages: new Map() });
    } else if (isIntact(key, value)) {
      const { rootKey } = splitPageKey(key);
      this.#roots.find((root) => root.key === rootKey)?.pages.set(key, hasIndex(value) ? value : undefined);
    }
  }

  /** Call this after the last row. Returns undefined if all collections are whole. */
  finish(): DamagedCollections | undefined {
    while (this.#roots.length > 0) this.#closeRoot();
    return this.#damaged.count === 0 ? undefined : this.#damaged;
  }

  #closeRoot(): void {
    const { key, value, pages } = this.#roots.pop()!;
    const { keys, isComplete } = pagesOf(key, value, (pageKey) => pages.get(pageKey));
    if (isComplete && keys.isSubsetOf(pages)) return;
    this.#damaged.count += 1;
    this.#namedBytes += Buffer.byteLength(JSON.stringify(key)) + 1;
    if (this.#namedBytes <= NAMED_BYTES_MAX) this.#damaged.keys.push(key);
  }
}

export function describeDamage({ count, keys }: DamagedCollections): string {
  const named = keys.map((key) => JSON.stringify(key)).join(', ') + (count > keys.length ? ' and more' : '');
  return `pages are missing in ${counted(count, 'large collection')} (${named}): delete each, or undo to before the damage`;
}
