/**
 * Finds the last changes of a range, for a user who looks for a mistake.
 *
 * Writes of one type with the same change id are one change, however long it took. The log does not say which
 * other writes belong together, so it takes a pause to separate those of one type.
 */
import { isShiplogError } from '../../base/errors.ts';
import { isChangeId, lsnBeforeChange } from '../../protocol/change-id.ts';
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { LOCK_PREFIX } from '../../protocol/lock-prefix.ts';
import { isPageKey } from '../../protocol/pages.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { LastChanges, RangeChange } from '../../protocol/undo-document.ts';
import type { LogSpan } from '../past/log-spans.ts';
import { visitWrites } from '../past/logged-writes.ts';
import type { Past } from '../past/past.ts';
import { sparesLocks } from './spared-locks.ts';

interface Change {
  readonly changeId: string | undefined;
  readonly key: string;
  readonly isDelete: boolean;
  readonly firstLsn: number;
  readonly firstMs: number;
  lastLsn: number;
  lastMs: number;
  count: number;
}

interface Found {
  /** The last changes, in the order of their first writes. */
  readonly changes: readonly Change[];
  readonly earlierCount: number;
  /** Changes that began up to this LSN are not among `changes`. */
  readonly afterLsn: number;
}

const CHANGES_MAX = 5;
/** A longer pause between two writes without a change id begins a new change. */
const PAUSE_MS_MAX = 1_000;
/** The search remembers this many changes that may go on. */
const OPEN_CHANGES_MAX = 10_000;
const UNREADABLE_CODES = ['archive-failed', 'archive-damaged', 'archive-key-needed', 'not-archived'] as const;

/**
 * Returns the last changes that began in a span. If there is none, it also searches the log since the snapshot
 * before the span. It goes no further back, because the log has no index by key.
 */
export async function findLastChanges(past: Past, range: KeyRange, span: LogSpan): Promise<LastChanges> {
  const earliestLsn = past.earliestLsn ?? span.afterLsn;
  const previousLsn = past.snapshots.findLast(({ lsn }) => lsn < span.afterLsn)?.lsn ?? 0;
  const searchAfter = (lsn: number): Promise<Found> =>
    changesIn(past, range, { ...span, afterLsn: Math.max(lsn, earliestLsn) });
  let found: Found;
  try {
    found = await searchAfter(span.afterLsn);
    const fromLsn = found.changes.length > 0 ? span.afterLsn : previousLsn;
    if (fromLsn < span.afterLsn && span.afterLsn > earliestLsn) found = await searchAfter(fromLsn);
    // A snapshot may have been taken during a change. To undo only its rest would leave keys missing.
    const beganLsn = Math.min(
      ...found.changes.map(({ changeId }) => (changeId === undefined ? Infinity : lsnBeforeChange(changeId))),
    );
    if (beganLsn < fromLsn) found = await searchAfter(beganLsn);
  } catch (error) {
    // The undo has succeeded without this part of the log, and must not fail for the sake of a hint.
    if (UNREADABLE_CODES.some((code) => isShiplogError(error, code))) return {};
    throw error;
  }
  const { changes, earlierCount, afterLsn } = found;
  return {
    ...(changes.length > 0 && { lastChanges: changes.toReversed().map((each) => documentOf(past, each)) }),
    ...(afterLsn > earliestLsn && {
      earlierChanges: { count: earlierCount, position: formatPosition(past.positionOf(afterLsn)) },
    }),
  };
}

/** Reads on to the log's head, because a change that began in the span may end after it. */
async function changesIn(past: Past, range: KeyRange, { afterLsn, throughLsn }: LogSpan): Promise<Found> {
  const span = { afterLsn, throughLsn: past.headLsn };
  const bounds = boundsOf(range);
  const skipsLocks = sparesLocks(range);
  const open = new Map<string, Change>();
  const changes: Change[] = [];
  let earlierCount = 0;
  for await (const batch of past.batches(span)) {
    visitWrites(batch, { span, bounds }, ({ key, lsn, isDelete, isExpiry, wallMs, requestId }) => {
      if (isExpiry || isPageKey(key) || (skipsLocks && key.startsWith(LOCK_PREFIX))) return;
      const id = requestId();
      const changeId = isChangeId(id) ? id : undefined;
      const name = `${isDelete} ${changeId}`;
      const known = open.get(name);
      if (known !== undefined && (changeId !== undefined || wallMs - known.lastMs <= PAUSE_MS_MAX)) {
        known.lastLsn = lsn;
        known.lastMs = wallMs;
        known.count += 1;
      } else if (lsn <= throughLsn) {
        const first = { changeId, key, isDelete, firstLsn: lsn, firstMs: wallMs };
        const change = { ...first, lastLsn: lsn, lastMs: wallMs, count: 1 };
        if (open.set(name, change).size > OPEN_CHANGES_MAX) open.delete(open.keys().next().value!);
        if (changes.push(change) <= CHANGES_MAX) return;
        changes.shift();
        earlierCount += 1;
      }
    });
  }
  return { changes, earlierCount, afterLsn: earlierCount > 0 ? changes[0]!.firstLsn - 1 : afterLsn };
}

function documentOf(past: Past, { key, isDelete, firstLsn, firstMs, lastLsn, count }: Change): RangeChange {
  return {
    type: isDelete ? 'delete' : 'set',
    count,
    key,
    time: past.formatTime(firstMs),
    positionBefore: formatPosition(past.positionOf(firstLsn - 1)),
    position: formatPosition(past.positionOf(lastLsn)),
  };
}
