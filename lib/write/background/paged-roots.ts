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
 * At most this many large collections are tracked in memory. If the store has more, each garbage collection
 * pass must scan the store to find the collections that have unreferenced pages.
 */
const ROOTS_MAX = 250_000;

export class PagedRoots {
  readonly #known = new Set<string>();
  /** The collections that may have unreferenced pages, each with the LSN of its last change. */
  readonly #suspects = new Map<string, number>();
  /**
   * If set, this object has missed changes up to this LSN, because they preceded its creation or exceeded
   * `ROOTS_MAX`. Garbage collection must then scan the store for all large collections. The field is cleared
   * when a scan begins that will see those changes.
   */
  #missedLsn: number | undefined;

  constructor(beganLsn: number) {
    this.#missedLsn = beganLsn;
  }

  get suspects(): readonly string[] {
    return [...this.#suspects.keys()];
  }

  /**
   * Returns true if `suspects` may be incomplete, so that garbage collection must scan the store for all
   * large collections. The caller must then do the scan, because the next call may return false.
   * @param lsn the last LSN that the store has applied, and that the scan will therefore see.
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

  /**
   * Notes that garbage collection found a collection free of unreferenced pages as of `lsn`, so that it needs
   * no further inspection. Does nothing if a change after `lsn` may have left new unreferenced pages.
   */
  clear(root: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(root) ?? 0) > lsn) return;
    this.#suspects.delete(root);
    if (!hasPages) this.#known.delete(root);
  }
}
