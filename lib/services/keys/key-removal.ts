/**
 * Deletes all keys in a range while other traffic continues.
 *
 * The keys are listed page by page, and deleted in small batches. SQLite's thread lists the next page while
 * the current page is being deleted. The listing only moves forward, so the deletion ends even if clients
 * keep writing keys in the range.
 *
 * The deletion pauses regularly to let SQLite apply the logged deletes. Without the pauses, logging and
 * applying would run at the same time. That would occupy two CPU cores and delay reads.
 */
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import type { KeyPage } from '../../storage/table/read/scans.ts';
import { keysInRowOrder } from '../../storage/table/read/row-order.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { Listed } from './key-listing.ts';
import type { KeyRemoval } from '../write-api.ts';

export interface RemovalDependencies {
  /**
   * The source for listing the keys to delete. SQLite (`store`) must have caught up with the log, or the
   * listing would miss recently written keys.
   */
  readonly listed: Pick<Listed, 'store' | 'nowMs'>;
  readonly table: VisibleTable;
  readonly clock: Clock;
  /** Deletes the given keys, except those for which `shouldDelete` returns false at commit time. */
  readonly deleteFound: (
    keys: readonly string[],
    shouldDelete: (key: string) => boolean,
  ) => Promise<KeyRemoval>;
}

interface FoundBatch {
  readonly keys: readonly string[];
  /** SQLite had applied the log through this LSN when it listed the keys. */
  readonly foundAtLsn: number;
}

/**
 * One batch deletes at most this many keys. Batches are small, because reads are blocked while the commit
 * checks the keys of a batch.
 */
const BATCH_KEYS = 128;
const PAGE_KEYS = 8 * BATCH_KEYS;
/** This many batches of deletes are submitted at once, so that one sync of the log can cover several. */
const BATCHES_IN_FLIGHT = 2;
/**
 * A range delete pauses after listing this many pages of keys, so that SQLite can apply the deletes. The
 * number is chosen so that those deletes fill one large SQLite transaction.
 */
const PAGES_PER_PAUSE = 32;
/**
 * The deletion pauses at most this long to let SQLite catch up. The limit is needed because SQLite may be
 * stuck, for example on a full disk.
 */
const PAUSE_MS_MAX = 1_000;

export async function* deleteKeys(
  dependencies: RemovalDependencies,
  range: KeyRange,
): AsyncGenerator<KeyRemoval, void> {
  const { table, clock, deleteFound } = dependencies;
  let progress: KeyRemoval = { deleted: 0, position: null };
  const inFlight: Promise<KeyRemoval>[] = [];
  const endFirst = async (): Promise<KeyRemoval> => (progress = sumOf(progress, await inFlight.shift()!));
  try {
    for await (const { keys, foundAtLsn } of batchesOf(dependencies, range)) {
      const deletion = whileOverloaded(clock, () =>
        deleteFound(keys, (key) => !table.hasChanged(key, foundAtLsn)),
      );
      // Prevent an unhandled rejection: if an earlier batch fails, this promise is never awaited.
      deletion.catch(() => {});
      inFlight.push(deletion);
      if (inFlight.length === BATCHES_IN_FLIGHT) yield await endFirst();
    }
    while (inFlight.length > 0) yield await endFirst();
  } finally {
    // No delete may follow the end, whose position an undo takes as `--until`.
    await Promise.allSettled(inFlight);
  }
}

async function* batchesOf(
  dependencies: RemovalDependencies,
  range: KeyRange,
): AsyncGenerator<FoundBatch, void> {
  const pages = pagesOf(dependencies, range);
  let page = await pages.next();
  let pauseAfterPage = PAGES_PER_PAUSE;
  for (let pageCount = 1; page.done !== true; pageCount += 1) {
    const { entries, lsn, isLast } = page.value;
    const next = isLast || pageCount === pauseAfterPage ? undefined : pages.next();
    // Prevent an unhandled rejection. If deleting the current page fails, `next` is never awaited.
    next?.catch(() => {});
    for (let at = 0; at < entries.length; at += BATCH_KEYS) {
      yield { keys: entries.slice(at, at + BATCH_KEYS).map(({ key }) => key), foundAtLsn: lsn };
    }
    if (isLast) return;
    if (next === undefined) pauseAfterPage += await pauseForStore(dependencies);
    page = await (next ?? pages.next());
  }
}

/**
 * The listing in key order misses no key. Beyond its first page, it finds only what the cheaper listing in row order
 * has left, which trusts the rows. It includes expired keys, since a flip may be what has expired one.
 */
async function* pagesOf(
  { listed: { store, nowMs }, table }: RemovalDependencies,
  range: KeyRange,
): AsyncGenerator<KeyPage, void> {
  const pageAfter = (after?: string): Promise<KeyPage> =>
    store.scan('keyPage', {
      bounds: boundsOf({ ...range, ...(after !== undefined && { after }) }),
      // Don't delete pages here. A collection that is written meanwhile survives, and needs its pages.
      // `PageSweeper` deletes the pages of the deleted collections.
      pages: 'hidden',
      nowMs: undefined,
      limit: PAGE_KEYS,
      isReverse: false,
      detail: 'key',
      bytesMax: 0,
      prefix: '',
      delimiter: undefined,
      isComplete: true,
    });
  let page = await pageAfter();
  yield page;
  if (page.isLast) return;
  // Keys that are written after the first page are not deleted.
  const { lsn } = page;
  const bounds = boundsOf({ ...range, after: page.entries.at(-1)!.key });
  const recent: KeyPage[] = [];
  for await (const found of keysInRowOrder(store, { bounds, nowMs, throughLsn: lsn, limit: PAGE_KEYS })) {
    if (found.entries.length > 0 && recent.push(found) > 1 + BATCHES_IN_FLIGHT) recent.shift();
    yield { ...found, isLast: false };
  }
  // The deletes of these keys may still be on their way, and SQLite may lack those of the others.
  const underWay = new Set(recent.flatMap(({ entries }) => entries.map(({ key }) => key)));
  while (!page.isLast) {
    page = await pageAfter(page.entries.at(-1)!.key);
    const entries = page.entries.filter(({ key }) => !underWay.has(key) && !table.hasChanged(key, lsn));
    if (entries.length > 0 || page.isLast) yield { lsn, entries, isLast: page.isLast };
  }
}

/**
 * Lets SQLite apply the deletes, and returns how many pages may follow before the next pause. While SQLite is
 * behind, that is one page. Its backlog would otherwise grow to minutes, and listings of the range wait for it.
 */
async function pauseForStore({ table, clock }: RemovalDependencies): Promise<number> {
  const { lsn } = table.visible;
  const deadline = deadlineAfter(clock, PAUSE_MS_MAX, () => new Error('the store takes too long'));
  try {
    await table.appliedOrFull(lsn, deadline.signal);
  } catch {
    if (deadline.signal.aborted) return 1;
    // A full disk gets the whole pause, but does not slow down the deletion that is to free it.
    await table.appliedThrough(lsn, deadline.signal).catch(() => {});
  }
  deadline.cancel();
  return PAGES_PER_PAUSE;
}

function sumOf(before: KeyRemoval, { deleted, position }: KeyRemoval): KeyRemoval {
  // Keep the highest log position. Batches can reach the log out of order: if the write queue is full, a
  // batch is retried, and the next batch may overtake it.
  const isLater = position !== null && position.lsn > (before.position?.lsn ?? 0);
  return { deleted: before.deleted + deleted, position: isLater ? position : before.position };
}
