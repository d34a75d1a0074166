/**
 * Protects the integrity of large collections, which are stored as a root key and a tree of pages. The write
 * queue passes it every request that writes a root or a page. README.md in this folder lists the invariants.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { DataOperation, PutOperation } from '../../protocol/operation.ts';
import { hasIndex, isIntact } from '../../protocol/page-walk.ts';
import { PAGE_ID_LENGTH, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { PagedChange } from './paged-change.ts';

/** Pins large collections: while a collection's key is in this set, none of its pages is deleted. */
export interface PageHold extends Disposable {
  readonly roots: Set<string>;
}

/**
 * A page id that is exempt from validation. Normally, a page of a large collection must have intact content
 * and no TTL. But gateways of release 0.31 use this id for a temporary key that is not a real page, and the
 * primary must accept that write.
 */
const MARKER_ID = '0'.repeat(PAGE_ID_LENGTH);

export class PageKeeper {
  readonly #holds = new Set<PageHold>();

  /**
   * Protects the pages of large collections from deletion. A writer needs this if it stores pages first, and
   * the collection's key that references them later. In between, the pages look unused.
   *
   * To protect a collection, add its key to `roots` in the returned handle. Dispose of the handle once that
   * key has been written.
   */
  hold(): PageHold {
    const hold = { roots: new Set<string>(), [Symbol.dispose]: () => void this.#holds.delete(hold) };
    this.#holds.add(hold);
    return hold;
  }

  /**
   * Checks a request for writes that would damage a large collection, such as deleting a page that is still
   * in use. Returns the keys of those writes, which the caller must leave out of the commit. Deletes of pages
   * that `hold` protects are returned too, and never cause an error.
   * @param maySkip true if the request may be applied in part.
   * @throws ShiplogError `damages-collection` if a write would cause damage and `maySkip` is false.
   */
  review(change: PagedChange, maySkip: boolean): ReadonlySet<string> {
    const skipped = new Set<string>();
    for (const operation of change.lastWrites) {
      const { key } = operation;
      const harm = harmOf(operation, change);
      if (harm !== undefined && !maySkip) {
        throw new ShiplogError('damages-collection', harm, { extra: { key } });
      }
      if (harm !== undefined || this.#isHeld(operation, change)) skipped.add(key);
    }
    return skipped;
  }

  /**
   * Returns true if the operation deletes a page of a collection that a writer has protected with `hold`. The
   * delete must then be skipped, because that writer may need the page. Skipping leaks no space:
   * `PageSweeper` deletes unused pages later.
   */
  #isHeld({ kind, key }: DataOperation, change: PagedChange): boolean {
    if (this.#holds.size === 0 || kind !== 'delete' || !isPageKey(key)) return false;
    const { rootKey } = splitPageKey(key);
    return this.#holds.values().some(({ roots }) => roots.has(rootKey)) && !expires(key, change);
  }
}

/** Says how a write would damage a collection, if it would. */
function harmOf(operation: DataOperation, change: PagedChange): string | undefined {
  const { key } = operation;
  if (!isPageKey(key)) {
    if (operation.kind === 'delete' || !hasIndex(operation.value) || hasItsPages(key, change)) {
      return undefined;
    }
    return `${JSON.stringify(key)} is a large collection, and lacks pages: its value can't be copied or moved alone`;
  }
  const isHarmless = operation.kind === 'put' ? isProperPage(operation) : !isNeeded(key, change);
  if (isHarmless) return undefined;
  const root = JSON.stringify(splitPageKey(key).rootKey);
  return `this key is a page of the large collection ${root}: change that with a Redis client, or delete it as a whole`;
}

/**
 * Returns true if every page of the collection will exist after the write to its root key. Only the pages
 * that the write adds to the tree are checked. The others must exist, because `PageKeeper` refuses to delete
 * a page that is in use.
 */
function hasItsPages(rootKey: string, change: PagedChange): boolean {
  const { keys, isComplete } = change.treeOf(rootKey).added;
  return isComplete && keys.values().every((key) => change.existsAfter(key));
}

function isProperPage({ key, value, expiresAtMs }: PutOperation): boolean {
  return key.endsWith(MARKER_ID) || (expiresAtMs === undefined && isIntact(key, value));
}

function isNeeded(pageKey: string, change: PagedChange): boolean {
  const { rootKey } = splitPageKey(pageKey);
  if (change.treeOf(rootKey).removed.keys.has(pageKey) || expires(pageKey, change)) return false;
  return change.mayName(pageKey);
}

/**
 * Returns true if the stored page has a TTL. The primary normally refuses to delete a page that a collection
 * still needs. It makes an exception for a page with a TTL, which will disappear anyway.
 */
function expires(pageKey: string, change: PagedChange): boolean {
  return (change.rowBefore(pageKey)?.expiresAtMs ?? null) !== null;
}
