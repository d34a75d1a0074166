/**
 * Follows the log to learn which heads may have orphans, so that the sweeper can skip all others. A page becomes
 * an orphan only when it is written, or when its head is written or deleted. Most such changes are *tidy*: they
 * delete the pages that they free. So a busy collection of any size usually costs the sweeper nothing.
 */
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { splitPageKey } from '../../protocol/pages.ts';

/** Beyond this many heads with pages, each pass of the sweeper looks at all heads. */
const HEADS_MAX = 250_000;

export class PagedHeads {
  readonly #known = new Set<string>();
  /** The heads that need a look, each with the LSN of its last change. */
  readonly #suspects = new Map<string, number>();
  /** Changes through this LSN may have gone unnoticed. It is undefined once a scan has begun that covers them. */
  #missedLsn: number | undefined;

  constructor(beganLsn: number) {
    this.#missedLsn = beganLsn;
  }

  get suspects(): readonly string[] {
    return [...this.#suspects.keys()];
  }

  /** Returns whether the caller has to scan the store for heads. The store has applied the log through `lsn`. */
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

  /** Notes a head that has pages, and that may have changed at `lsn`. */
  suspect(head: string, lsn: number): void {
    if (this.#known.size >= HEADS_MAX && !this.#known.has(head)) {
      this.#missedLsn = Math.max(lsn, this.#missedLsn ?? 0);
      return;
    }
    this.#known.add(head);
    this.#suspects.set(head, Math.max(lsn, this.#suspects.get(head) ?? 0));
  }

  /** Notes that a head had nothing to sweep at `lsn`. A head that has changed since stays a suspect. */
  clear(head: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(head) ?? 0) > lsn) return;
    this.#suspects.delete(head);
    if (!hasPages) this.#known.delete(head);
  }
}
