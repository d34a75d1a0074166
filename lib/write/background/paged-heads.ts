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
const HEADS_MAX = 250_000;

export class PagedHeads {
  readonly #known = new Set<string>();
  /** The collections that may have unreferenced pages, each with the LSN of its last change. */
  readonly #suspects = new Map<string, number>();
  /**
   * Changes through this LSN were not tracked, so a full scan is needed. Undefined once that scan has begun.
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

  noteCommitted({ payload, lastLsn }: Batch, tidyHeads: ReadonlySet<string> | undefined): void {
    const operation = new OperationCursor(payload);
    while (operation.next()) {
      if (!operation.isData || (this.#known.size === 0 && !operation.isPagePut)) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      if (operation.isPagePut) {
        const { headKey } = splitPageKey(key);
        if (!this.#known.has(headKey) || tidyHeads?.has(headKey) !== true) this.suspect(headKey, lastLsn);
      }
      if (this.#known.has(key) && tidyHeads?.has(key) !== true) this.suspect(key, lastLsn);
    }
  }

  /** Marks a collection for inspection, because a change at `lsn` may have left unreferenced pages. */
  suspect(head: string, lsn: number): void {
    if (this.#known.size >= HEADS_MAX && !this.#known.has(head)) {
      this.#missedLsn = Math.max(lsn, this.#missedLsn ?? 0);
      return;
    }
    this.#known.add(head);
    this.#suspects.set(head, Math.max(lsn, this.#suspects.get(head) ?? 0));
  }

  /** Notes that a collection had no unreferenced pages at `lsn`. If it has changed since, it stays marked. */
  clear(head: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(head) ?? 0) > lsn) return;
    this.#suspects.delete(head);
    if (!hasPages) this.#known.delete(head);
  }
}
