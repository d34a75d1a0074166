/**
 * A large collection is stored as a root that refers to many pages. `PageSweeper` deletes the pages that are
 * no longer referenced (orphans). This module tells it which collections to check, so it can skip the others.
 *
 * A collection can get orphans only when one of its pages is written, or its root is written or deleted. Even
 * then it usually needs no check, because most writes themselves delete the pages that they replace.
 */
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { splitPageKey } from '../../protocol/pages.ts';

/**
 * At most this many large collections are tracked in memory. If the store has more, each garbage collection
 * pass must scan the store to find the collections that have unreferenced pages.
 */
const ROOTS_MAX = 250_000;

export class PagedRoots {
  readonly #known = new Set<string>();
  /** The collections that may have unreferenced pages, each with the LSN of its last change. */
  readonly #suspects = new Map<string, number>();
  /**
   * The LSN of the last write that this object could not track. It misses the writes from before it was
   * created, and those to further collections once it tracks `ROOTS_MAX`. Such writes may have left unused
   * pages, which garbage collection can find only by scanning the store. Undefined once a scan that covers
   * these writes has started.
   */
  #missedLsn: number | undefined;

  constructor(beganLsn: number) {
    this.#missedLsn = beganLsn;
  }

  get suspects(): readonly string[] {
    return [...this.#suspects.keys()];
  }

  /**
   * Garbage collection normally looks for unused pages only in the collections listed in `suspects`. Returns
   * true if that list may be incomplete. The caller must then scan the whole store, because this call already
   * counts the scan as done.
   * @param lsn the LSN of the last write that the scan will see.
   */
  takeScan(lsn: number): boolean {
    if (this.#missedLsn === undefined) return false;
    if (lsn >= this.#missedLsn) this.#missedLsn = undefined;
    return true;
  }

  noteCommitted({ payload, lastLsn }: Batch, tidyRoots: ReadonlySet<string> | undefined): void {
    const operation = new OperationCursor(payload);
    while (operation.next()) {
      if (!operation.isData || (this.#known.size === 0 && !operation.isPagePut)) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      if (operation.isPagePut) {
        const { rootKey } = splitPageKey(key);
        if (!this.#known.has(rootKey) || tidyRoots?.has(rootKey) !== true) this.suspect(rootKey, lastLsn);
      }
      if (this.#known.has(key) && tidyRoots?.has(key) !== true) this.suspect(key, lastLsn);
    }
  }

  /**
   * Tells garbage collection to check the collection with the key `root`. The write at `lsn` may have left
   * behind stored pages that the collection does not use.
   */
  suspect(root: string, lsn: number): void {
    if (this.#known.size >= ROOTS_MAX && !this.#known.has(root)) {
      this.#missedLsn = Math.max(lsn, this.#missedLsn ?? 0);
      return;
    }
    this.#known.add(root);
    this.#suspects.set(root, Math.max(lsn, this.#suspects.get(root) ?? 0));
  }

  /**
   * Takes the collection at the key `root` off the list that garbage collection must search for unused pages.
   * Call this when a search at the log position `lsn` has found none. The collection stays on the list if a
   * later write has put it there again (see `suspect`).
   */
  clear(root: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(root) ?? 0) > lsn) return;
    this.#suspects.delete(root);
    if (!hasPages) this.#known.delete(root);
  }
}
