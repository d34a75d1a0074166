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
  /** How many members the request removes from sorted sets: the sum of each shrinking set's drop in ZCARD. */
  readonly sortedLoss: number;
  /**
   * How many members the request adds to sorted sets. Only the sets that end up larger count: if one set
   * grows by 3 and another shrinks by 2, this is 3.
   */
  readonly sortedGain: number;
  /**
   * How many entries the request adds to streams that have consumer groups. A stream without groups is
   * assumed to be an event log rather than a job queue, and is not counted.
   */
  readonly streamGain: number;
  /**
   * True if the request seems to consume jobs from a stream, as XREADGROUP and XACK do. That is assumed if it
   * changes a stream that has consumer groups, and the number of entries does not grow.
   */
  readonly worksOffStream: boolean;
}

export const BOOKKEEPING_BYTES_MAX = 16 * KIB;

const SMALL_SET_BYTES_MAX = 32 * KIB;
const MARK_BYTES = Buffer.from(COLLECTION_MARK);
/**
 * A worker that moves due jobs out of a sorted set may push this many list elements per job. Any more count
 * as new jobs. It is 2 because Laravel pushes the job to one list, and a notification to another.
 */
const ELEMENTS_PER_JOB_MAX = 2;

/**
 * Quickly rules out requests that can't push to or pop from a job queue, without decoding their values.
 * Returns false if every operation stores a non-empty value that is not a collection, as `SET a 1` does.
 */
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

/**
 * Returns true if the request is a dequeue: it consumes jobs from lists or streams, or moves jobs between
 * lists and sorted sets, and enqueues no new jobs.
 */
export function isDequeue(flow: QueueFlow): boolean {
  const { listKeys, listGain, shortensList, sortedLoss, sortedGain, worksOffStream } = flow;
  if (listKeys.length === 0) return (sortedGain > 0 || worksOffStream) && sortedGain <= sortedLoss;
  const hasSource = shortensList || sortedLoss > 0;
  return hasSource && listGain <= ELEMENTS_PER_JOB_MAX * sortedLoss;
}

/**
 * Returns true for a bookkeeping write, such as a worker's heartbeat, lock or job status. It adds little
 * data, and enqueues no job.
 */
export function isBookkeeping(change: PagedChange): boolean {
  const rows = [...change.writtenKeys].flatMap((key) => change.rowAfter(key) ?? []);
  // Ignore streams, because an XADD could either log an event or enqueue a job. The request's other keys
  // decide: an XADD together with a lock renewal counts as bookkeeping, but an XADD alone does not.
  const others = rows.filter(({ value }) => !hasType(value, 'stream'));
  return (
    !others.some(({ value }) => isLarge(value) || hasType(value, 'list')) &&
    others.some(({ value, expiresAtMs }) => typeof expiresAtMs === 'number' || isMarked(value)) &&
    change.growth().addedBytes <= BOOKKEEPING_BYTES_MAX
  );
}

/**
 * Returns true if the value is a large collection, which means one that is stored in several pages. A sorted
 * set must also exceed `SMALL_SET_BYTES_MAX`, because job queues' sorted sets use pages even when they are
 * small.
 */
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
