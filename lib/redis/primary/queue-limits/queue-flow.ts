/** Infers what a request does to job queues, by comparing values before and after it. This module is pure. */
import { KIB } from '../../../base/limits.ts';
import {
  COLLECTION_MARK,
  type MarkedType,
  countMembers,
  groupLinesIn,
  typeMarkOf,
} from '../../../protocol/collection-mark.ts';
import { OperationCursor } from '../../../protocol/operation-codec.ts';
import { hasIndex } from '../../../protocol/page-walk.ts';
import { validIndexIn } from '../../../protocol/pages.ts';
import type { Value } from '../../../protocol/value.ts';
import type { PagedChange } from '../../../write/pages/paged-change.ts';

export interface QueueFlow {
  /** The keys of the lists that the request creates, changes or deletes. */
  readonly listKeys: readonly string[];
  /** The net change in the total length of the lists that the request writes. */
  readonly listGain: number;
  readonly shortensList: boolean;
  /** The members lost, summed over the sorted sets that shrink. */
  readonly sortedLoss: number;
  /** The members gained, summed over the sorted sets that grow. */
  readonly sortedGain: number;
  /** The entries added to streams with consumer groups. Other streams count as event logs. */
  readonly streamGain: number;
  /** True if a stream with groups changes without growing, as by XREADGROUP or XACK. */
  readonly worksOffStream: boolean;
}

export const BOOKKEEPING_BYTES_MAX = 16 * KIB;

const SMALL_SET_BYTES_MAX = 32 * KIB;
const MARK_BYTES = Buffer.from(COLLECTION_MARK);
/** The pushes that may go with one due job from a sorted set. Laravel pushes the job and a notification. */
const ELEMENTS_PER_JOB_MAX = 2;

/** Returns false, without decoding, if every operation stores a non-empty string. */
export function mayConcernQueues(payload: Buffer): boolean {
  const operation = new OperationCursor(payload);
  while (operation.next()) {
    const { valueStart, end } = operation;
    if (valueStart === end) return true;
    const markEnd = Math.min(end, valueStart + MARK_BYTES.length);
    if (payload[valueStart + 2] === MARK_BYTES[2] && MARK_BYTES.compare(payload, valueStart, markEnd) === 0) {
      return true;
    }
  }
  return false;
}

export function flowOf(change: PagedChange): QueueFlow {
  const listKeys: string[] = [];
  let listGain = 0;
  let shortensList = false;
  let sortedLoss = 0;
  let sortedGain = 0;
  let streamGain = 0;
  let worksOffStream = false;
  for (const key of change.writtenKeys) {
    const [before, after] = [change.rowBefore(key)?.value, change.rowAfter(key)?.value];
    if (before === after) continue;
    if (hasType(before, 'list') || hasType(after, 'list')) {
      const gain = countOf(after, 'list') - countOf(before, 'list');
      listKeys.push(key);
      listGain += gain;
      shortensList ||= gain < 0;
    }
    if (hasType(before, 'stream') && hasType(after, 'stream') && groupLinesIn(after) !== undefined) {
      const gain = countMembers(after) - countMembers(before);
      if (gain > 0) streamGain += gain;
      else worksOffStream = true;
    }
    const gain = countOf(after, 'zset') - countOf(before, 'zset');
    if (gain < 0) sortedLoss -= gain;
    else sortedGain += gain;
  }
  return { listKeys, listGain, shortensList, sortedLoss, sortedGain, streamGain, worksOffStream };
}

/** Returns true if the write consumes or moves jobs, and adds none. */
export function isDequeue(flow: QueueFlow): boolean {
  const { listKeys, listGain, shortensList, sortedLoss, sortedGain, worksOffStream } = flow;
  if (listKeys.length === 0) return (sortedGain > 0 || worksOffStream) && sortedGain <= sortedLoss;
  const hasSource = shortensList || sortedLoss > 0;
  return hasSource && listGain <= ELEMENTS_PER_JOB_MAX * sortedLoss;
}

/** Returns true for a small write that adds no job, such as a heartbeat, a lock or a status. */
export function isBookkeeping(change: PagedChange): boolean {
  const rows = [...change.writtenKeys].flatMap((key) => change.rowAfter(key) ?? []);
  // An XADD may log an event or add a job, so the other keys decide. Alone, it is no bookkeeping.
  const others = rows.filter(({ value }) => !hasType(value, 'stream'));
  return (
    !others.some(({ value }) => isLarge(value) || hasType(value, 'list')) &&
    others.some(({ value, expiresAtMs }) => typeof expiresAtMs === 'number' || isMarked(value)) &&
    change.growth().addedBytes <= BOOKKEEPING_BYTES_MAX
  );
}

/** A paged collection is large. A sorted set must also be big, because queues' sets are paged early. */
function isLarge(value: Value): boolean {
  if (!hasIndex(value)) return false;
  const entries = hasType(value, 'zset') ? validIndexIn(value)?.entries : undefined;
  return (entries?.reduce((sum, [, , , bytes]) => sum + Number(bytes), 0) ?? Infinity) > SMALL_SET_BYTES_MAX;
}

function isMarked(value: Value): boolean {
  return typeof value === 'string' && value.startsWith(COLLECTION_MARK);
}

function hasType(value: Value | undefined, type: MarkedType): value is string {
  return typeof value === 'string' && value.startsWith(typeMarkOf(type));
}

function countOf(value: Value | undefined, type: 'list' | 'zset'): number {
  return hasType(value, type) ? countMembers(value) : 0;
}
