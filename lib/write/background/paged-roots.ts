/**
 * Tells `PageSweeper` which large collections may have unreferenced pages (orphans): the *suspects*.
 *
 * A collection can get orphans only when one of its pages is written, or its root is written or deleted. Even
 * then it is rarely a suspect, because most writes delete the pages that they replace.
 */
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { splitPageKey } from '../../protocol/pages.ts';

/** With more collections than this, each pass must scan the store. */
const ROOTS_MAX = 250_000;

export class PagedRoots {
  readonly #known = new Set<string>();
  /** The LSN of each suspect's last change. */
  readonly #suspects = new Map<string, number>();
  /**
   * The last write that was not tracked, because it preceded this object or exceeded `ROOTS_MAX`. Undefined
   * once a scan that covers it has started.
   */
  #missedLsn: number | undefined;

  constructor(beganLsn: number) {
    this.#missedLsn = beganLsn;
  }

  get suspects(): readonly string[] {
    return [...this.#suspects.keys()];
  }

  /**
   * Returns true if `suspects` may be incomplete. The caller must then scan the whole store, because this
   * call counts the scan as done.
   * @param lsn the last write that the scan will see.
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

  /** Notes that the write at `lsn` may have left orphans. */
  suspect(root: string, lsn: number): void {
    if (this.#known.size >= ROOTS_MAX && !this.#known.has(root)) {
      this.#missedLsn = Math.max(lsn, this.#missedLsn ?? 0);
      return;
    }
    this.#known.add(root);
    this.#suspects.set(root, Math.max(lsn, this.#suspects.get(root) ?? 0));
  }

  /** Notes that a search at `lsn` found no orphans. After a later write, the collection stays a suspect. */
  clear(root: string, lsn: number, hasPages: boolean): void {
    if ((this.#suspects.get(root) ?? 0) > lsn) return;
    this.#suspects.delete(root);
    if (!hasPages) this.#known.delete(root);
  }
}
