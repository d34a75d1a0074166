/**
 * Divides the work of a script that uses more keys than one batch can check. These functions are pure.
 *
 * One *guarded* batch stores the script's values, with conditions on as many of its keys as fit. Further batches
 * only delete. The result is small enough to cross to the main thread, however many keys the script has used.
 */
import { LIMITS } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import { hasNotGrown } from '../view/size-limit.ts';
import type { Rows } from '../view/view.ts';
import type { BulkRemovals, Evaluation } from './evaluate.ts';

/** A key to delete. With a position, it is deleted only if it is still as the script has seen it. */
export type Removal = readonly [key: Bytes, position?: string];

export interface BulkKeys {
  /** All rows that the script has had. */
  readonly items: Rows['items'];
  /** The rows that the main thread has read for this run. Only those can get a condition. */
  readonly given: Rows['items'];
  readonly declared: readonly Bytes[];
}

/** The guarded batch has room for this many operations on pages. */
export const PAGE_OPERATIONS_MAX = 4_000;
/** A script first reads the keys that lead it to all others, so this many of the first get a condition. */
const FIRST_KEYS = 256;

export function fitsBatch(evaluation: Evaluation): boolean {
  const { reads, writes } = evaluation;
  const keyCount = writes.keys().reduce((count, key) => count + Number(!reads.has(key)), reads.size);
  return keyCount <= roomForKeys(evaluation);
}

/** Returns an evaluation that has only the guarded keys, and the further removals in `bulk`. */
export function divideBulk(evaluation: Evaluation, keys: BulkKeys): Evaluation {
  const { reads, writes, removals } = evaluation;
  const guarded = guardedKeys(evaluation, keys, roomForKeys(evaluation));
  const isGuarded = ([key]: readonly [Bytes, unknown]): boolean => guarded.has(key);
  return {
    ...evaluation,
    reads: new Map(reads.entries().filter(isGuarded)),
    writes: new Map(writes.entries().filter(isGuarded)),
    removals: guarded.intersection(removals),
    bulk: evaluation.isVoid ? { partsBefore: [], partsAfter: [] } : removalsOf(evaluation, keys, guarded),
  };
}

/** Returns true if the commands have deleted this key, and know no more of it than whether it existed. */
export function isOnlyRemoved(key: Bytes, { reads, writes, removals }: Evaluation): boolean {
  return removals.has(key) && reads.get(key) === 'existence' && writes.get(key) === undefined;
}

/** A message takes two operations of the batch. A new page takes one, but most of many go ahead of it. */
function roomForKeys({ writes, messages }: Evaluation): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return LIMITS.batchOperationsMax - Math.min(pageCount, PAGE_OPERATIONS_MAX) - 2 * messages.length;
}

function guardedKeys(evaluation: Evaluation, { items, given, declared }: BulkKeys, room: number): Set<Bytes> {
  const { reads, writes, isVoid } = evaluation;
  const guarded = new Set(declared.filter((key) => reads.has(key) || writes.has(key)));
  for (const [key, item] of writes) if (item !== undefined) guarded.add(key);
  const looked: Bytes[] = [];
  const removed: Bytes[] = [];
  for (const key of reads.keys()) {
    if (guarded.has(key)) continue;
    if (!isOnlyRemoved(key, evaluation)) looked.push(key);
    else if (items.get(key) !== undefined) removed.push(key);
  }
  const fits = (count: number): boolean => guarded.size + count <= room;
  if (fits(looked.length + removed.length)) return new Set([...guarded, ...looked, ...removed]);
  if (fits(looked.length)) return new Set([...guarded, ...looked]);
  // A complete run asks for no further row, because the first keys of a busy queue differ in each run.
  return new Set([...guarded, ...looked.slice(0, FIRST_KEYS).filter((key) => isVoid || given.has(key))]);
}

/**
 * A script that only removes deletes its keys first, so that a crash leaves no cache entry that its tag has forgotten.
 * It deletes them again afterwards, for entries that were saved while their tag still named them.
 * Any other script may have moved data out of the keys, so those go last, and only if they are unchanged.
 */
function removalsOf(evaluation: Evaluation, { items }: BulkKeys, guarded: ReadonlySet<Bytes>): BulkRemovals {
  const { writes, removals } = evaluation;
  const deleted = [...writes.keys().filter((key) => !guarded.has(key))];
  const onlyRemoves = writes
    .entries()
    .every(([key, item]) => item === undefined || hasNotGrown(items.get(key)?.value, item.value));
  if (!onlyRemoves) {
    return { partsBefore: [], partsAfter: inParts(deleted, (key) => unchanged(key, evaluation, items)) };
  }
  const writesGuarded = deleted.length < writes.size;
  return {
    partsBefore: inParts(deleted, (key) => [[key]]),
    partsAfter: writesGuarded ? inParts([...removals.difference(guarded)], (key) => [[key]]) : [],
  };
}

/** A key that the script has overwritten before it deleted it was never read, so it goes in any case. */
function unchanged(key: Bytes, { reads }: Evaluation, items: Rows['items']): Removal[] {
  if (!reads.has(key)) return [[key]];
  const item = items.get(key);
  return item === undefined ? [] : [[key, item.position]];
}

function inParts(keys: readonly Bytes[], removalsOfKey: (key: Bytes) => Removal[]): string[] {
  const all = keys.flatMap(removalsOfKey);
  const { partKeys } = COMMAND_LIMITS;
  return Array.from({ length: Math.ceil(all.length / partKeys) }, (_, index) =>
    JSON.stringify(all.slice(index * partKeys, (index + 1) * partKeys)),
  );
}
