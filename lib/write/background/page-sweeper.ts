/**
 * Deletes the unused pages of large collections on the primary. A large collection is stored as many rows
 * (pages), plus a root row that references them (see protocol/pages.ts). A page that can no longer be reached
 * from the root is an *orphan*.
 *
 * A new primary searches all collections for orphans once. Later passes search only the collections in which
 * a write may have created orphans.
 *
 * Two rules protect pages that are still needed:
 * - A pass keeps the pages written since the previous pass. The root that references them may not have been
 *   written yet.
 * - If a write starts to use an orphan again just before it is deleted, `PageKeeper` cancels the delete.
 */
import { type KeyBounds, boundsOf } from '../../protocol/key-range.ts';
import { type WalkedTree, hasIndex, pagesOf } from '../../protocol/page-walk.ts';
import { PAGE_MARK, splitPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Counter } from '../../env/observe/metrics.ts';
import type { Committer } from '../../storage/committer.ts';
import type { KeyPage } from '../../storage/table/read/scans.ts';
import type { Store } from '../../storage/table/store.ts';
import { DamagedRowError } from '../../storage/table/check/table-damage.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { GroupCommit } from '../group-commit.ts';
import { commitGuarded } from '../guarded-commit.ts';
import { BackgroundTask, type PlannedPass } from './background-task.ts';
import { PagedRoots } from './paged-roots.ts';

export interface PageSweeperOptions {
  readonly store: Pick<Store, 'hasHadPages' | 'scan'>;
  readonly table: Pick<VisibleTable, 'visible' | 'applied' | 'storedRow' | 'hasChanged'>;
  readonly committer: Pick<Committer, 'onCommitted'>;
  readonly writes: Pick<GroupCommit, 'execute'>;
  readonly tidyRootsAt: GroupCommit['tidyRootsAt'];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly swept: Counter;
  readonly isWritable: () => boolean;
}

interface Pass {
  readonly roots: PagedRoots;
  /** Pages written after this LSN are kept. */
  readonly throughLsn: number;
  /** The next batch to delete, with the LSN at which each page was written. */
  readonly orphans: Map<string, number>;
  lastPauseMs: number;
}

/** The pages that a large collection was using at log position `lsn`. */
interface Tree extends WalkedTree {
  readonly lsn: number;
}

/** A writer has at least this long to link an uploaded page. An orphan is deleted within two intervals. */
const INTERVAL_MS = 8_000;
const KEYS_PER_LISTING = 1_024;
/** Small, because the commit reads each page to check that it has not been written again. */
const PAGES_PER_BATCH = 128;
const WORK_MS_MAX = 10;

export class PageSweeper extends BackgroundTask {
  readonly #options: PageSweeperOptions;
  readonly #warning: LogOnce;
  /** The commit listener that tracks which collections to search. Undefined on a replica. */
  #following: { readonly roots: PagedRoots; readonly stop: () => void } | undefined;
  /** The remaining range of the scan for collections, which resumes here after an error. */
  #unscanned: KeyBounds | undefined;

  constructor(options: PageSweeperOptions) {
    super(options.clock);
    this.#options = options;
    this.#warning = new LogOnce(options.logger, 'orphaned pages could not be deleted; trying again');
    this.wake();
  }

  protected plan(): PlannedPass | undefined {
    const { store, table } = this.#options;
    if (!store.hasHadPages) return undefined;
    const throughLsn = table.visible.lsn;
    return { pauseMs: INTERVAL_MS, meetsTicks: false, run: () => this.#run(throughLsn) };
  }

  async #run(throughLsn: number): Promise<void> {
    const { clock, isWritable } = this.#options;
    if (!isWritable()) {
      this.#following?.stop();
      this.#following = undefined;
      return;
    }
    try {
      const roots = this.#followLog();
      await this.#sweep({ roots, throughLsn, orphans: new Map(), lastPauseMs: clock.monotonicMs() });
      this.#warning.end();
    } catch (error) {
      // The next pass repeats the work: a collection stays a suspect until it is found to have no orphans.
      if (this.#mayGoOn) this.#warning.note(error);
    }
  }

  #followLog(): PagedRoots {
    if (this.#following === undefined) {
      const { table, committer, tidyRootsAt } = this.#options;
      const roots = new PagedRoots(table.visible.lsn);
      const stop = committer.onCommitted((batches) => {
        for (const batch of batches) roots.noteCommitted(batch, tidyRootsAt(batch.lastLsn));
      });
      this.#following = { roots, stop };
      this.#unscanned = undefined;
    }
    return this.#following.roots;
  }

  get #mayGoOn(): boolean {
    return !this.stopping.aborted && this.#options.isWritable();
  }

  async #sweep(pass: Pass): Promise<void> {
    for (const root of pass.roots.suspects) await this.#inspect(pass, root);
    if (this.#unscanned === undefined && pass.roots.takeScan(this.#options.table.applied.lsn)) {
      this.#unscanned = boundsOf({});
    }
    while (this.#unscanned !== undefined && this.#mayGoOn) {
      // With `PAGE_MARK` as the delimiter, the listing has one entry per collection instead of per page.
      const { lsn, entries, isLast } = await this.#listPages(this.#unscanned, PAGE_MARK);
      const roots = entries.map(({ key }) => key.slice(0, -PAGE_MARK.length));
      for (const root of roots) pass.roots.suspect(root, lsn);
      this.#unscanned = isLast ? undefined : boundsOf({ after: entries.at(-1)!.key, delimiter: PAGE_MARK });
      for (const root of roots) await this.#inspect(pass, root);
    }
    await this.#deleteOrphans(pass);
  }

  /** A collection with a damaged root or index page stays a suspect, and holds up no other. */
  async #inspect(pass: Pass, root: string): Promise<void> {
    try {
      await this.#findOrphans(pass, root);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
    }
  }

  /** Queues a collection's orphans for deletion, or takes it off the suspects if it has none. */
  async #findOrphans(pass: Pass, root: string): Promise<void> {
    const { table } = this.#options;
    const prefix = root + PAGE_MARK;
    let bounds = boundsOf({ prefix });
    let first: KeyPage | undefined;
    let tree: Tree | undefined;
    let hasOrphan = false;
    while (this.#mayGoOn) {
      const listing = await this.#listPages(bounds);
      first ??= listing;
      for (const { key, lsn } of listing.entries) {
        const { rootKey } = splitPageKey(key);
        // The page may belong to another collection whose key begins with the same prefix.
        if (rootKey !== root && rootKey !== tree?.rootKey) pass.roots.suspect(rootKey, listing.lsn);
        if (rootKey !== tree?.rootKey) tree = this.#treeOf(rootKey);
        if (!tree.isComplete || tree.keys.has(key)) continue;
        // A page written since `tree` or `listing` was read may be in use by now. Keeping it leaks nothing: a
        // write that may leave orphans causes another search.
        if (lsn! > tree.lsn || table.hasChanged(key, listing.lsn)) continue;
        hasOrphan = true;
        if (lsn! <= pass.throughLsn) pass.orphans.set(key, lsn!);
        if (pass.orphans.size === PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
      }
      await this.#pause(pass);
      if (listing.isLast) {
        // Deletes are checked against the tree. A large one is slow to read again, so use it now.
        if (tree !== undefined && tree.keys.size > PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
        const hasPages = first.entries.length > 0 || hasIndex(table.storedRow(root)?.value);
        if (!hasOrphan) pass.roots.clear(root, first.lsn, hasPages);
        return;
      }
      bounds = boundsOf({ prefix, after: listing.entries.at(-1)!.key });
    }
  }

  #listPages(bounds: KeyBounds, delimiter?: string): Promise<KeyPage> {
    return this.#options.store.scan('keyPage', {
      bounds,
      pages: 'only',
      nowMs: undefined,
      limit: KEYS_PER_LISTING,
      isReverse: false,
      detail: 'position',
      bytesMax: 0,
      prefix: '',
      delimiter,
    });
  }

  /** An expired collection still references its pages until its root is deleted. */
  #treeOf(root: string): Tree {
    const valueOf = (key: string): Value | undefined => this.#options.table.storedRow(key)?.value;
    const { rootKey, keys, indexIds, isComplete } = pagesOf(root, valueOf(root), valueOf);
    return { rootKey, lsn: this.#options.table.visible.lsn, keys, indexIds, isComplete };
  }

  /** Skips the orphans that have been written again since they were found. Deleting a damaged one heals the table. */
  async #deleteOrphans(pass: Pass, walkedTree?: WalkedTree): Promise<void> {
    const { table, writes, swept } = this.#options;
    const orphans = new Map(pass.orphans);
    pass.orphans.clear();
    if (orphans.size === 0 || !this.#mayGoOn) return;
    const { written } = await commitGuarded(writes, {
      operations: Array.from(orphans.keys(), (key) => ({ kind: 'delete', key })),
      shouldWrite: (key) => !table.hasChanged(key, orphans.get(key)!),
      walkedTree,
    });
    swept.increment(written.length);
    await this.#pause(pass);
  }

  /** Sleeps for as long as the pass has worked, so that sweeping takes at most half of the time. */
  async #pause(pass: Pass): Promise<void> {
    const { clock } = this.#options;
    const workedMs = clock.monotonicMs() - pass.lastPauseMs;
    if (workedMs < WORK_MS_MAX) return;
    await sleep(clock, workedMs, this.stopping);
    pass.lastPauseMs = clock.monotonicMs();
  }
}
