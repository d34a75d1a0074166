/**
 * Tracks which large collections may have orphans (unreferenced pages), so that `PageSweeper` can skip all
 * others. A page becomes an orphan only when it is written, or when its collection's root is written or
 * deleted. Most writes delete the pages that they free, so even a busy collection usually needs no
 * inspection.
 */
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { splitPageKey } from '../../protocol/pages.ts';

/**
 * At most this many large collections are tracked. With more, each garbage collection pass scans them all.
 */
const ROOTS_MAX = 250_000;

export class PagedRoots {
  readonly #known = new Set<string>();
  /** The collections that may have unreferenced pages, each with the LSN of its last change. */
  readonly #suspects = new Map<string, number>();
  /**
   * Changes to large collections through this LSN were not tracked, so garbage collection must scan all
   * collections. The field is undefined once the scan has begun.
   */
  #missedLsn: number | undefined;

  constructor(beganLsn: number) {
    this.#missedLsn = beganLsn;
  }

  get suspects(): readonly string[] {
    return [...this.#suspects.keys()];
  }

  /**
   * Returns true if the caller must scan the store for all large collections, because some changes were not
   * tracked. The store has applied the log through `lsn`.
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

  /** Marks a collection for inspection, because a change at `lsn` may have left unreferenced pages. */
  suspect(root: string, lsn: number): void {
    if (this.#known.size >= ROOTS_MAX && !this.#known.has(root)) {
      this.#missedLsn = Math.max(lsn, this.#missedLsn ?? 0);
      return;
    }
    this.#known.add(root);
    this.#suspects.set(root, Math.max(lsn, this.#suspects.get(root) ?? 0));
  }

  /** Notes that a collection had no unreferenced pages at `lsn`. If it has changed since, it stays marked. */
  clear(root: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(root) ?? 0) > lsn) return;
    this.#suspects.delete(root);
    if (!hasPages) this.#known.delete(root);
  }
}
