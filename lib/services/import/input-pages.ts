/**
 * Remembers the pages that an import's input has brought, until their root is written. The primary alone would
 * also accept a root with the pages of an earlier copy, and so bring back what an edit of the input has removed.
 */
import { hasIndex, isIntact, pagesOf } from '../../protocol/page-walk.ts';
import { splitPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';

/** A real export needs few collections at a time, but a file of pages without their roots must not fill the memory. */
export const OPEN_ROOTS_MAX = 4_096;

interface OpenCollection {
  /** Only an index page keeps its value. */
  readonly pages: Map<string, Value | undefined>;
  bytes: number;
}

export class InputPages {
  readonly #byRoot = new Map<string, OpenCollection>();
  #bytes = 0;

  /** The size of the remembered keys and index pages. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns false, and ignores the page, if its value is not the one that its key names. */
  add(key: string, value: Value): boolean {
    if (!isIntact(key, value)) return false;
    const { rootKey } = splitPageKey(key);
    const collection = this.#byRoot.get(rootKey) ?? { pages: new Map(), bytes: 0 };
    this.#byRoot.set(rootKey, collection);
    const index = hasIndex(value) ? value : undefined;
    const bytes = key.length + (index?.length ?? 0);
    collection.pages.set(key, index);
    collection.bytes += bytes;
    this.#bytes += bytes;
    if (this.#byRoot.size > OPEN_ROOTS_MAX) this.forget(this.#byRoot.keys().next().value!);
    return true;
  }

  /** Returns whether the input has brought all pages of this root. */
  hasAll(rootKey: string, root: Value): boolean {
    const pages = this.#byRoot.get(rootKey)?.pages ?? new Map<string, undefined>();
    const { keys, isComplete } = pagesOf(rootKey, root, (key) => pages.get(key));
    return isComplete && keys.isSubsetOf(pages);
  }

  forget(rootKey: string): void {
    this.#bytes -= this.#byRoot.get(rootKey)?.bytes ?? 0;
    this.#byRoot.delete(rootKey);
  }
}
