/**
 * Deletes all keys in a range, beside traffic: a page of keys is read in the store's thread while those of
 * the page before are on their way to the disk, some hundred behind the others. The cursor only goes forward,
 * so it ends whatever is written meanwhile.
 *
 * Log and store take turns. Together they would fill two cores, and reads would have to wait for one.
 */
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import type { KeyPage } from '../../storage/table/store.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { Listed } from './key-listing.ts';
import type { KeyRemoval } from '../write-api.ts';

export interface RemovalParts {
  /** Has everything that is to be deleted. */
  readonly listed: Pick<Listed, 'store' | 'nowMs'>;
  readonly table: VisibleTable;
  readonly clock: Clock;
  /** Deletes those that are still meant when their turn comes. */
  readonly deleteFound: (keys: readonly string[], isMeant: (key: string) => boolean) => Promise<KeyRemoval>;
}

interface FoundBatch {
  readonly keys: readonly string[];
  /** Where the store was when it read them. */
  readonly foundAtLsn: number;
}

/** Reads have to wait while so many are looked at. */
const BATCH_KEYS = 128;
const PAGE_KEYS = 8 * BATCH_KEYS;
/** They share syncs. */
const BATCHES_UNDER_WAY = 2;
/** Enough for a large transaction of the store. */
const PAGES_PER_TURN = 32;
/** The deletion goes on without a store that needs longer, for instance on a full disk. */
const STORE_TURN_MS_MAX = 1_000;

export async function* deleteKeys(parts: RemovalParts, range: KeyRange): AsyncGenerator<KeyRemoval, void> {
  const { table, clock, deleteFound } = parts;
  let progress: KeyRemoval = { deleted: 0, position: null };
  const underWay: Promise<KeyRemoval>[] = [];
  const endFirst = async (): Promise<KeyRemoval> => (progress = sumOf(progress, await underWay.shift()!));
  for await (const { keys, foundAtLsn } of batchesOf(parts, range)) {
    const deletion = whileOverloaded(clock, () =>
      deleteFound(keys, (key) => !table.hasChanged(key, foundAtLsn)),
    );
    // Where one before it fails, nobody asks for it any more.
    deletion.catch(() => {});
    underWay.push(deletion);
    if (underWay.length === BATCHES_UNDER_WAY) yield await endFirst();
  }
  while (underWay.length > 0) yield await endFirst();
}

async function* batchesOf(parts: RemovalParts, range: KeyRange): AsyncGenerator<FoundBatch, void> {
  const { store, nowMs } = parts.listed;
  const pageAfter = (after?: string, throughLsn?: number): Promise<KeyPage> => {
    const bounds = boundsOf({ ...range, ...(after !== undefined && { after }) });
    return store.keyPage({
      bounds,
      nowMs,
      throughLsn,
      limit: PAGE_KEYS,
      isReverse: false,
      detail: 'key',
      bytesMax: 0,
      prefix: '',
      delimiter: undefined,
    });
  };
  let page = await pageAfter();
  // What is written later stays.
  const throughLsn = page.lsn;
  for (let pageCount = 1; ; pageCount += 1) {
    const { entries, lsn, isLast } = page;
    const readNext = (): Promise<KeyPage> => pageAfter(entries.at(-1)!.key, throughLsn);
    const next = isLast || pageCount % PAGES_PER_TURN === 0 ? undefined : readNext();
    // Where a delete fails first, nobody asks for it any more.
    next?.catch(() => {});
    for (let at = 0; at < entries.length; at += BATCH_KEYS) {
      yield { keys: entries.slice(at, at + BATCH_KEYS).map(({ key }) => key), foundAtLsn: lsn };
    }
    if (isLast) return;
    page = await (next ?? giveStoreItsTurn(parts).then(readNext));
  }
}

async function giveStoreItsTurn({ table, clock }: RemovalParts): Promise<void> {
  const deadline = deadlineAfter(clock, STORE_TURN_MS_MAX, () => new Error('the store takes too long'));
  await table.appliedThrough(table.visible.lsn, deadline.signal).then(deadline.cancel, () => {});
}

function sumOf(before: KeyRemoval, { deleted, position }: KeyRemoval): KeyRemoval {
  // One that had to wait for a full queue is written after the next one.
  const isLater = position !== null && position.lsn > (before.position?.lsn ?? 0);
  return { deleted: before.deleted + deleted, position: isLater ? position : before.position };
}
