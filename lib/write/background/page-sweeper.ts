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
import type { KeyPage, Store } from '../../storage/table/store.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { GroupCommit } from '../group-commit.ts';
import { commitGuarded } from '../guarded-commit.ts';
import { BackgroundTask, type PlannedPass } from './background-task.ts';
import { PagedRoots } from './paged-roots.ts';

export interface PageSweeperOptions {
  readonly store: Pick<Store, 'hasHadPages' | 'keyPage'>;
  readonly table: Pick<VisibleTable, 'visible' | 'applied' | 'storedRow' | 'hasChanged'>;
  readonly committer: Pick<Committer, 'onCommitted'>;
  readonly groupCommit: Pick<GroupCommit, 'execute'>;
  readonly tidyRootsAt: GroupCommit['tidyRootsAt'];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly swept: Counter;
  /** Returns whether this node accepts writes now. */
  readonly isWritable: () => boolean;
}

interface Pass {
  readonly roots: PagedRoots;
  /**
   * Only pages written up to this LSN may be deleted. A newer page may just seem unused: a writer may store
   * pages first, and only then update the collection to reference them.
   */
  readonly throughLsn: number;
  /** The unreferenced pages to delete in the next batch, each with the LSN at which it was written. */
  readonly orphans: Map<string, number>;
  lastPauseMs: number;
}

/** The pages that a large collection was using at log position `lsn`. */
interface Tree extends WalkedTree {
  readonly lsn: number;
}

/**
 * The time between two searches for unused pages of large hashes, lists and other collections. An unused page
 * is deleted within two intervals.
 *
 * A writer may upload a page first, and link it into its collection in a later request. It has at least this
 * long to do so before the page is deleted as unused.
 */
const INTERVAL_MS = 8_000;
const KEYS_PER_LISTING = 1_024;
/**
 * One commit deletes at most this many unused pages. The number is small, because the commit must read each
 * page to check that no client has written it again in the meantime.
 */
const PAGES_PER_BATCH = 128;
const WORK_MS_MAX = 10;

export class PageSweeper extends BackgroundTask {
  readonly #options: PageSweeperOptions;
  readonly #warning: LogOnce;
  /**
   * On the primary, the sweeper listens to commits, to learn which collections it must search for unused
   * pages. `roots` records those collections, and `stop` removes the listener. Undefined on a replica.
   */
  #following: { readonly roots: PagedRoots; readonly stop: () => void } | undefined;
  /**
   * While the sweeper scans all keys to find the large collections, this is the key range that remains. If an
   * error interrupts the scan, it later resumes from here.
   */
  #unscanned: KeyBounds | undefined;

  constructor(options: PageSweeperOptions) {
    super(options.clock);
    this.#options = options;
    this.#warning = new LogOnce(options.logger, 'orphaned pages could not be deleted; trying again');
    this.wake();
  }

  /** Schedules the next garbage collection, unless the store has never held a page of a large collection. */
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
      // Only log the error, because the next sweep repeats the failed work. A collection stays on the
      // sweeper's list until a sweep finds no unreferenced pages in it.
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
      // A page's key begins with its collection's key and `PAGE_MARK`. With that mark as the delimiter, the
      // listing returns one entry per collection instead of one per page.
      const { lsn, entries, isLast } = await this.#listPages(this.#unscanned, PAGE_MARK);
      const roots = entries.map(({ key }) => key.slice(0, -PAGE_MARK.length));
      for (const root of roots) pass.roots.suspect(root, lsn);
      this.#unscanned = isLast ? undefined : boundsOf({ after: entries.at(-1)!.key, delimiter: PAGE_MARK });
      for (const root of roots) await this.#inspect(pass, root);
    }
    await this.#deleteOrphans(pass);
  }

  /**
   * Finds the stored pages that a collection does not use, and queues them for deletion. Recently written
   * pages are left for a later garbage collection, because they may belong to a write that has yet to commit.
   * The collection is inspected again each time, until no unused page is found.
   */
  async #inspect(pass: Pass, root: string): Promise<void> {
    const { table } = this.#options;
    const prefix = root + PAGE_MARK;
    let bounds = boundsOf({ prefix });
    let first: KeyPage | undefined;
    let tree: Tree | undefined;
    let hasOrphan = false;
    while (this.#mayGoOn) {
      const listing = await this.#listPages(bounds);
      first ??= listing;
      for (const { key, lsn, expiresAtMs } of listing.entries) {
        const { rootKey } = splitPageKey(key);
        if (expiresAtMs !== null) continue;
        // The pages were listed by key prefix, so this one may belong to another collection whose key begins
        // with the same prefix. If so, mark that collection to be searched for unused pages later.
        if (rootKey !== root && rootKey !== tree?.rootKey) pass.roots.suspect(rootKey, listing.lsn);
        if (rootKey !== tree?.rootKey) tree = this.#treeOf(rootKey);
        if (!tree.isComplete || tree.keys.has(key)) continue;
        // The page seems unused. But if it was written after this sweep read the collection (`tree`) or
        // listed its pages (`listing`), it may be in use by now, so keep it. This leaks nothing: a write that
        // may leave unused pages schedules another sweep.
        if (lsn! > tree.lsn || table.hasChanged(key, listing.lsn)) continue;
        hasOrphan = true;
        if (lsn! <= pass.throughLsn) pass.orphans.set(key, lsn!);
        if (pass.orphans.size === PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
      }
      await this.#pause(pass);
      if (listing.isLast) {
        // If the collection is large, delete its unused pages now, instead of batching them with those of
        // other collections. Each delete is checked against the list of pages in use. `tree` has that list
        // now, and building it again later would be slow.
        if (tree !== undefined && tree.keys.size > PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
        const hasPages = first.entries.length > 0 || hasIndex(table.storedRow(root)?.value);
        if (!hasOrphan) pass.roots.clear(root, first.lsn, hasPages);
        return;
      }
      bounds = boundsOf({ prefix, after: listing.entries.at(-1)!.key });
    }
  }

  #listPages(bounds: KeyBounds, delimiter?: string): Promise<KeyPage> {
    return this.#options.store.keyPage({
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

  /**
   * Returns the pages that the collection at the key `root` references. The pages of an expired collection
   * still count as referenced until that key is actually deleted.
   */
  #treeOf(root: string): Tree {
    const valueOf = (key: string): Value | undefined => this.#options.table.storedRow(key)?.value;
    const { rootKey, keys, indexIds, isComplete } = pagesOf(root, valueOf(root), valueOf);
    return { rootKey, lsn: this.#options.table.visible.lsn, keys, indexIds, isComplete };
  }

  /** Deletes the unreferenced pages found so far, except those that have been written again since. */
  async #deleteOrphans(pass: Pass, walkedTree?: WalkedTree): Promise<void> {
    const { table, groupCommit, swept } = this.#options;
    const orphans = new Map(pass.orphans);
    pass.orphans.clear();
    if (orphans.size === 0 || !this.#mayGoOn) return;
    const { written } = await commitGuarded(groupCommit, {
      operations: Array.from(orphans.keys(), (key) => ({ kind: 'delete', key })),
      shouldWrite: (key) => table.storedRow(key)?.lsn === orphans.get(key),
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
