/** Finds the last changes of a range, for a user whose undo has missed the mistake. */
import { isShiplogError } from '../../base/errors.ts';
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { LOCK_PREFIX } from '../../protocol/lock-prefix.ts';
import { isPageKey } from '../../protocol/pages.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { RangeChange } from '../../protocol/undo-document.ts';
import type { LogSpan } from '../past/log-spans.ts';
import { visitWrites } from '../past/logged-writes.ts';
import type { Past } from '../past/past.ts';
import { sparesLocks } from './spared-locks.ts';

interface Burst {
  readonly key: string;
  readonly isDelete: boolean;
  readonly firstLsn: number;
  readonly firstMs: number;
  lastLsn: number;
  lastMs: number;
  count: number;
}

const CHANGES_MAX = 5;
/** A longer pause between two writes begins a new change. */
const PAUSE_MS_MAX = 1_000;
const UNREADABLE_CODES = ['archive-failed', 'archive-damaged', 'archive-key-needed', 'not-archived'] as const;

/**
 * Returns the changes newest first. The log has no index by key, so the search goes back no further than to
 * the snapshot before the one at `baseLsn`.
 */
export async function findLastChanges(
  past: Past,
  range: KeyRange,
  baseLsn: number,
): Promise<readonly RangeChange[]> {
  const previousLsn = past.snapshots.findLast(({ lsn }) => lsn < baseLsn)?.lsn ?? 0;
  const earlier = { afterLsn: Math.max(previousLsn, past.earliestLsn ?? baseLsn), throughLsn: baseLsn };
  try {
    const recent = await changesIn(past, range, { afterLsn: baseLsn, throughLsn: past.headLsn });
    return recent.length > 0 ? recent : await changesIn(past, range, earlier);
  } catch (error) {
    // The undo has succeeded without this part of the log, and must not fail for the sake of a hint.
    if (UNREADABLE_CODES.some((code) => isShiplogError(error, code))) return [];
    throw error;
  }
}

async function changesIn(past: Past, range: KeyRange, span: LogSpan): Promise<readonly RangeChange[]> {
  const bounds = boundsOf(range);
  const skipsLocks = sparesLocks(range);
  const bursts: Burst[] = [];
  for await (const batch of past.batches(span)) {
    const { wallMs } = batch;
    visitWrites(batch, { span, bounds }, ({ key, lsn, isDelete, isExpiry }) => {
      if (isExpiry || isPageKey(key) || (skipsLocks && key.startsWith(LOCK_PREFIX))) return;
      const burst = bursts.at(-1);
      if (burst?.isDelete === isDelete && wallMs - burst.lastMs <= PAUSE_MS_MAX) {
        burst.lastLsn = lsn;
        burst.lastMs = wallMs;
        burst.count += 1;
        return;
      }
      bursts.push({ key, isDelete, firstLsn: lsn, firstMs: wallMs, lastLsn: lsn, lastMs: wallMs, count: 1 });
      if (bursts.length > CHANGES_MAX) bursts.shift();
    });
  }
  return bursts.toReversed().map(({ key, isDelete, firstLsn, firstMs, lastLsn, count }) => ({
    type: isDelete ? 'delete' : 'set',
    count,
    key,
    time: past.formatTime(firstMs),
    positionBefore: formatPosition(past.positionOf(firstLsn - 1)),
    position: formatPosition(past.positionOf(lastLsn)),
  }));
}
