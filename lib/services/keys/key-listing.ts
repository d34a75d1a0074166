/**
 * Lists and counts keys in SQLite. SQLite lags behind the log, so the caller must first wait until SQLite has
 * applied every write that reads can already see.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { LIMITS } from '../../base/limits.ts';
import { WRITE_KINDS } from '../../protocol/write-level.ts';
import type { Store } from '../../storage/table/store.ts';
import type { Engine } from '../../storage/engine.ts';
import type { KeyCount, KeyList, KeyListRequest, ShownRange } from '../read-api.ts';

/**
 * What a key listing reads from. `store` must already have applied every write that the listing should show.
 */
export interface Listed {
  readonly store: Store;
  readonly history: EpochHistory;
  /** The time against which expiry is checked; expired rows are left out. Undefined disables the check. */
  readonly nowMs: number | undefined;
}

export function listedOf({ store, history, table }: Engine): Listed {
  return { store, history, nowMs: table.writeLevel < WRITE_KINDS.expiry.level ? undefined : table.nowMs() };
}

export async function listKeys({ store, history, nowMs }: Listed, request: KeyListRequest): Promise<KeyList> {
  const { limit, detail, isReverse = false, prefix = '', delimiter } = request;
  const { lsn, entries, isLast } = await store.keyPage({
    bounds: boundsOf(request),
    pages: pagesOf(request),
    nowMs,
    limit,
    detail,
    isReverse,
    prefix,
    delimiter,
    bytesMax: LIMITS.readBytesMax,
  });
  return {
    position: history.positionOf(lsn),
    entries: entries.map(({ lsn: keyLsn, ...entry }) =>
      keyLsn === undefined ? entry : { ...entry, position: history.positionOf(keyLsn) },
    ),
    isLast,
  };
}

export async function countKeys({ store, history, nowMs }: Listed, range: ShownRange): Promise<KeyCount> {
  const { lsn, count } = await store.countKeys({ bounds: boundsOf(range), pages: pagesOf(range), nowMs });
  return { position: history.positionOf(lsn), count };
}

function pagesOf({ showsPages }: ShownRange): 'hidden' | undefined {
  return showsPages === true ? undefined : 'hidden';
}
