/**
 * Deletes orphans on the primary: the pages that their head does not reach (see protocol/pages.ts).
 *
 * A new primary scans the index of pages once. After that, a pass looks only at heads whose change may have left
 * orphans. It spares pages that were written since the previous pass, because a writer may send pages ahead of their head.
 * A head may name a page again before its delete is committed. The `PageKeeper` then skips that delete.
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
import { BackgroundJob, type PlannedPass } from './background-job.ts';
import { PagedHeads } from './paged-heads.ts';

export interface PageSweeperOptions {
  readonly store: Pick<Store, 'hasHadPages' | 'keyPage'>;
  readonly table: Pick<VisibleTable, 'visible' | 'applied' | 'storedRow' | 'hasChanged'>;
  readonly committer: Pick<Committer, 'onCommitted'>;
  readonly groupCommit: Pick<GroupCommit, 'execute'>;
  readonly tidyHeadsAt: GroupCommit['tidyHeadsAt'];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly swept: Counter;
  /** Returns whether this node accepts writes now. */
  readonly isWritable: () => boolean;
}

interface Pass {
  readonly heads: PagedHeads;
  /** Pages that were written after this LSN are too young to go. */
  readonly throughLsn: number;
  /** The orphans that wait for the next batch, each with the LSN of its write. */
  readonly orphans: Map<string, number>;
  restedMs: number;
}

/** The pages that a head names at `lsn`. */
interface Tree extends WalkedTree {
  readonly lsn: number;
}

/** A page may come this long before its head. An orphan goes within two intervals. */
const INTERVAL_MS = 8_000;
const KEYS_PER_LISTING = 1_024;
/** Batches are small, because the commit reads each page to check its position. */
const PAGES_PER_BATCH = 128;
const WORK_MS_MAX = 10;

export class PageSweeper extends BackgroundJob {
  readonly #options: PageSweeperOptions;
  readonly #warning: LogOnce;
  /** Only a primary follows the log. */
  #following: { readonly heads: PagedHeads; readonly stop: () => void } | undefined;
  /** The rest of a scan for heads. A pass that ends early leaves it to the next. */
  #unscanned: KeyBounds | undefined;

  constructor(options: PageSweeperOptions) {
    super(options.clock);
    this.#options = options;
    this.#warning = new LogOnce(options.logger, 'orphaned pages could not be deleted; trying again');
    this.wake();
  }

  /** The sweeper has nothing to do until the table has had a page. */
  protected plan(): PlannedPass | undefined {
    const { store, table } = this.#options;
    if (!store.hasHadPages) return undefined;
    const throughLsn = table.visible.lsn;
    return { restMs: INTERVAL_MS, meetsTicks: false, run: () => this.#run(throughLsn) };
  }

  async #run(throughLsn: number): Promise<void> {
    const { clock, isWritable } = this.#options;
    if (!isWritable()) {
      this.#following?.stop();
      this.#following = undefined;
      return;
    }
    try {
      const heads = this.#followLog();
      await this.#sweep({ heads, throughLsn, orphans: new Map(), restedMs: clock.monotonicMs() });
      this.#warning.end();
    } catch (error) {
      // A head with orphans stays a suspect, so the next pass finds them again.
      if (this.#mayGoOn) this.#warning.note(error);
    }
  }

  #followLog(): PagedHeads {
    if (this.#following === undefined) {
      const { table, committer, tidyHeadsAt } = this.#options;
      const heads = new PagedHeads(table.visible.lsn);
      const stop = committer.onCommitted((batches) => {
        for (const batch of batches) heads.noteCommitted(batch, tidyHeadsAt(batch.lastLsn));
      });
      this.#following = { heads, stop };
      this.#unscanned = undefined;
    }
    return this.#following.heads;
  }

  get #mayGoOn(): boolean {
    return !this.stopping.aborted && this.#options.isWritable();
  }

  async #sweep(pass: Pass): Promise<void> {
    for (const head of pass.heads.suspects) await this.#inspect(pass, head);
    if (this.#unscanned === undefined && pass.heads.takeScan(this.#options.table.applied.lsn)) {
      this.#unscanned = boundsOf({});
    }
    while (this.#unscanned !== undefined && this.#mayGoOn) {
      // With the mark as the delimiter, all pages of a head make one entry.
      const { lsn, entries, isLast } = await this.#listPages(this.#unscanned, PAGE_MARK);
      const heads = entries.map(({ key }) => key.slice(0, -PAGE_MARK.length));
      for (const head of heads) pass.heads.suspect(head, lsn);
      this.#unscanned = isLast ? undefined : boundsOf({ after: entries.at(-1)!.key, delimiter: PAGE_MARK });
      for (const head of heads) await this.#inspect(pass, head);
    }
    await this.#deleteOrphans(pass);
  }

  /** Collects the orphans behind a head. The head stays a suspect until a pass finds none, young or old. */
  async #inspect(pass: Pass, head: string): Promise<void> {
    const { table } = this.#options;
    const prefix = head + PAGE_MARK;
    let bounds = boundsOf({ prefix });
    let first: KeyPage | undefined;
    let tree: Tree | undefined;
    let hasOrphan = false;
    while (this.#mayGoOn) {
      const listing = await this.#listPages(bounds);
      first ??= listing;
      for (const { key, lsn, expiresAtMs } of listing.entries) {
        const { headKey } = splitPageKey(key);
        if (expiresAtMs !== null) continue;
        // The key of another head may begin with this head and the mark.
        if (headKey !== head && headKey !== tree?.headKey) pass.heads.suspect(headKey, listing.lsn);
        if (headKey !== tree?.headKey) tree = this.#treeOf(headKey);
        if (!tree.isComplete || tree.keys.has(key)) continue;
        // The listing and the tree are of different moments. A change between them has named its own suspects.
        if (lsn! > tree.lsn || table.hasChanged(key, listing.lsn)) continue;
        hasOrphan = true;
        if (lsn! <= pass.throughLsn) pass.orphans.set(key, lsn!);
        if (pass.orphans.size === PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
      }
      await this.#rest(pass);
      if (listing.isLast) {
        // In a later batch, these orphans would cost another walk through their large tree.
        if (tree !== undefined && tree.keys.size > PAGES_PER_BATCH) await this.#deleteOrphans(pass, tree);
        const hasPages = first.entries.length > 0 || hasIndex(table.storedRow(head)?.value);
        if (!hasOrphan) pass.heads.clear(head, first.lsn, hasPages);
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

  /** An expired head keeps its pages until the expirer has deleted it. */
  #treeOf(head: string): Tree {
    const valueOf = (key: string): Value | undefined => this.#options.table.storedRow(key)?.value;
    const { headKey, keys, indexIds, isComplete } = pagesOf(head, valueOf(head), valueOf);
    return { headKey, lsn: this.#options.table.visible.lsn, keys, indexIds, isComplete };
  }

  /** A page that has been written again is young, and stays. */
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
    await this.#rest(pass);
  }

  /** Sleeps for as long as the pass has worked, so that sweeping takes at most half of the time. */
  async #rest(pass: Pass): Promise<void> {
    const { clock } = this.#options;
    const workedMs = clock.monotonicMs() - pass.restedMs;
    if (workedMs < WORK_MS_MAX) return;
    await sleep(clock, workedMs, this.stopping);
    pass.restedMs = clock.monotonicMs();
  }
}
