/**
 * Traverses a large collection from its root to its pages. All code outside the Redis gateway uses this
 * module for that.
 */
import { hash } from 'node:crypto';
import {
  PAGE_ID_LENGTH,
  type PageIndex,
  beginsLikeRoot,
  beginsLikeRootAt,
  validIndexIn,
  pageKeyOf,
} from './pages.ts';
import type { Value } from './value.ts';

/** Returns the value of a page. A walk asks only for index pages. */
export type ReadPage = (pageKey: string) => Value | undefined;

export interface NamedPages {
  readonly keys: ReadonlySet<string>;
  /** False if an index is missing, altered or malformed. The root may then name any further page. */
  readonly isComplete: boolean;
}

/** The result of a walk through a whole tree. Pages are immutable, so what it says of an index page stays true. */
export interface WalkedTree extends NamedPages {
  readonly rootKey: string;
  /** The ids of the index pages among `keys`. If the walk is complete, `keys` has all pages below them. */
  readonly indexIds: ReadonlySet<string>;
}

export function pageIdOf(value: Value): string {
  return hash('sha256', value).slice(0, PAGE_ID_LENGTH);
}

/** Returns true if the value is the one that the page's key names. */
export function isIntact(pageKey: string, value: Value | undefined): value is Value {
  return value !== undefined && pageKey.endsWith(pageIdOf(value));
}

/** Returns true for a root or an index page, even a malformed one. */
export function hasIndex(value: Value | undefined): value is Value {
  if (value === undefined) return false;
  return typeof value === 'string' ? beginsLikeRoot(value) : beginsLikeRootAt(value, 0, value.length);
}

/** Returns the pages that a value names. There are none unless it is a root. */
export function pagesOf(rootKey: string, root: Value | undefined, read: ReadPage): WalkedTree {
  return new Descent(rootKey, root, read).finish(NO_IDS);
}

/**
 * Returns the pages that a later value of the same key names, but may leave out those of the earlier tree. The walk
 * skips the subtrees that both have. Unlike `compareRoots`, it reads no page of the earlier tree, which may be gone.
 */
export function pagesBeyond(earlier: WalkedTree, root: Value | undefined, read: ReadPage): NamedPages {
  return new Descent(earlier.rootKey, root, read).finish(earlier.isComplete ? earlier.indexIds : NO_IDS);
}

/**
 * Works like `pagesOf` for many collections, whose pages take time to get. Returns the pages by the keys of
 * the roots.
 * @param load gets each named page once, a level at a time, and passes those that exist to `take`.
 */
export async function fetchPagesOf(
  roots: ReadonlyMap<string, Value>,
  load: (pageKeys: readonly string[], take: (pageKey: string, value: Value) => void) => Promise<void>,
): Promise<ReadonlyMap<string, NamedPages>> {
  const asked = new Set<string>();
  const found = new Set<string>();
  const indexes = new Map<string, Value>();
  for (;;) {
    const trees = [...roots].map(
      ([key, root]) => [key, pagesOf(key, root, (page) => indexes.get(page))] as const,
    );
    const level = trees.flatMap(([, { keys }]) => [...keys.difference(asked)]);
    if (level.length === 0) {
      return new Map(
        trees.map(([key, { keys, isComplete }]) => [
          key,
          { keys, isComplete: isComplete && keys.isSubsetOf(found) },
        ]),
      );
    }
    for (const key of level) asked.add(key);
    await load(level, (key, value) => {
      found.add(key);
      if (hasIndex(value)) indexes.set(key, value);
    });
  }
}

/**
 * Returns the pages that only the later value of a key names, and those that only the earlier one names. The walk
 * skips the subtrees that both have, so it costs as much as the change, whatever the size of the tree.
 */
export function compareRoots(
  rootKey: string,
  before: Value | undefined,
  after: Value | undefined,
  read: ReadPage,
): { readonly added: NamedPages; readonly removed: NamedPages } {
  const removed = new Descent(rootKey, before, read);
  const added = new Descent(rootKey, after, read);
  for (let height = Math.max(removed.height, added.height); height > 0; height -= 1) {
    const earlierIds = removed.idsAt(height);
    const laterIds = added.idsAt(height);
    removed.descend(height, laterIds);
    added.descend(height, earlierIds);
  }
  return { added, removed };
}

const NO_IDS: ReadonlySet<string> = new Set();

/** Goes down one tree, a level at a time, and collects the pages on its way. */
class Descent implements WalkedTree {
  readonly rootKey: string;
  readonly keys = new Set<string>();
  readonly indexIds = new Set<string>();
  isComplete = true;
  /** The height of the indexes that have named `#ids`. */
  height = 0;
  #ids = new Set<string>();
  readonly #read: ReadPage;

  constructor(rootKey: string, root: Value | undefined, read: ReadPage) {
    this.rootKey = rootKey;
    this.#read = read;
    if (!hasIndex(root)) return;
    const index = validIndexIn(textOf(root));
    this.height = index?.height ?? 0;
    this.#follow(index);
  }

  idsAt(height: number): ReadonlySet<string> {
    return height === this.height ? this.#ids : NO_IDS;
  }

  /** Passes the level at this height, if the tree has one. It leaves out the subtrees of `sharedIds`. */
  descend(height: number, sharedIds: ReadonlySet<string>): void {
    if (height !== this.height) return;
    const ids = this.#ids;
    this.#ids = new Set();
    this.height -= 1;
    for (const id of ids) {
      if (sharedIds.has(id)) continue;
      const key = pageKeyOf(this.rootKey, id);
      this.keys.add(key);
      if (this.height === 0) continue;
      this.indexIds.add(id);
      const page = this.#read(key);
      this.#follow(isIntact(key, page) ? validIndexIn(textOf(page)) : undefined);
    }
  }

  /** Passes all remaining levels. It leaves out the subtrees of `skippedIds`. */
  finish(skippedIds: ReadonlySet<string>): this {
    while (this.height > 0) this.descend(this.height, skippedIds);
    return this;
  }

  #follow(index: PageIndex | undefined): void {
    if (index?.height === this.height) for (const [id] of index.entries) this.#ids.add(id);
    else this.isComplete = false;
  }
}

/** A root that damage has turned into a binary value still protects its pages. */
function textOf(value: Value): string {
  return typeof value === 'string' ? value : value.toString('latin1');
}
