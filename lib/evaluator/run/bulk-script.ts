/**
 * Plans the commit of a Lua script that uses more keys than fit in one write request. These functions are
 * pure. They divide the keys into two sets:
 * - The *guarded* keys go into the final request, which commits the script. That request fails if one of them
 *   has changed since the script read it. They are the script's KEYS, the keys in which it stores values, and
 *   further keys if there is room.
 * - The remaining keys, which the script has only read or deleted, go into separate requests (key-parts.ts).
 */
import type { Bytes } from '../resp/reply.ts';
import { hasNotGrown } from '../view/size-limit.ts';
import type { Rows } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';
import { keyPartsOf } from './key-parts.ts';

interface KeySources {
  /** All rows that were available to the script, including those fetched while it ran. */
  readonly items: Rows['items'];
  /**
   * The rows that were fetched before the script started. The commit request can verify that these rows are
   * unchanged. It can't verify rows that the script fetched while running, because the main thread builds the
   * request without them.
   */
  readonly given: Rows['items'];
  readonly declared: readonly Bytes[];
}

/**
 * A large collection is stored in many rows, called pages. The request that commits a transaction spends at
 * most this many of its operations on pages, so that it has room for the transaction's other keys.
 */
export const PAGE_OPERATIONS_MAX = 4_000;
/**
 * A script may read more keys than its commit request can check for concurrent changes. Of the keys that the
 * script read without declaring them in KEYS, the request then checks only the first `FIRST_KEYS`. Those
 * matter most: a script usually begins by reading a key that names the others, such as a list of job ids.
 */
const FIRST_KEYS = 256;

export function fitsBatch(evaluation: Evaluation, batchKeysMax: number): boolean {
  const { reads, writes } = evaluation;
  const keyCount = writes.keys().reduce((count, key) => count + Number(!reads.has(key)), reads.size);
  return keyCount <= roomForKeys(evaluation, batchKeysMax);
}

/**
 * Divides a script's keys into two sets, because there are too many for one write request:
 * - The keys for the commit request stay in `reads` and `writes`. They include every key that gets a value.
 * - The remaining keys, which the script has only read or deleted, move to `bulk` to be sent separately.
 */
export function divideBulk(evaluation: Evaluation, sources: KeySources, batchKeysMax: number): Evaluation {
  const { reads, writes, removals, isIncomplete } = evaluation;
  const { items } = sources;
  const guarded = guardedKeys(evaluation, sources, roomForKeys(evaluation, batchKeysMax));
  const isGuarded = ([key]: readonly [Bytes, unknown]): boolean => guarded.has(key);
  const usedKeys = isIncomplete ? [] : [...reads.keys(), ...writes.keys().filter((key) => !reads.has(key))];
  const otherKeys = usedKeys.filter((key) => !guarded.has(key));
  const onlyRemoves = writes
    .entries()
    .every(([key, item]) => item === undefined || hasNotGrown(items.get(key)?.value, item.value));
  return {
    ...evaluation,
    reads: new Map(reads.entries().filter(isGuarded)),
    writes: new Map(writes.entries().filter(isGuarded)),
    removals: guarded.intersection(removals),
    bulk: {
      parts: keyPartsOf(otherKeys, items, evaluation),
      keyCount: Math.max(reads.size, writes.size),
      onlyRemoves,
    },
  };
}

/** Returns true if the commands deleted this key without reading its value or TTL. */
export function isOnlyRemoved(key: Bytes, { reads, writes, removals }: Evaluation): boolean {
  return removals.has(key) && reads.get(key) === 'existence' && writes.get(key) === undefined;
}

/**
 * Returns how many keys fit in the write request that commits a script. The request may have `batchKeysMax`
 * operations, and each key needs one. The keys get what is left after:
 * - Two operations for each pub/sub message: a set and a delete.
 * - One operation for each new page of a large collection, up to `PAGE_OPERATIONS_MAX`. If there are more
 *   pages, earlier requests upload them.
 */
function roomForKeys({ writes, messages }: Evaluation, batchKeysMax: number): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return batchKeysMax - Math.min(pageCount, PAGE_OPERATIONS_MAX) - 2 * messages.length;
}

function guardedKeys(
  evaluation: Evaluation,
  { items, given, declared }: KeySources,
  room: number,
): Set<Bytes> {
  const { reads, writes, isIncomplete } = evaluation;
  const used = [...new Set(declared)].filter((key) => reads.has(key) || writes.has(key));
  const guarded = new Set(used.slice(0, Math.max(0, room)));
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
  // The script has read more keys than its commit request can check for conflicts. Choose the keys that it
  // read first.
  //
  // The request can check only keys that were fetched before the script started (`given`). Choosing any other
  // key forces the script to run again, so do that only if it must run again anyway (`isIncomplete`).
  // Otherwise a script on a busy job queue might never finish, because each run reads different jobs.
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isIncomplete || given.has(key))]);
}
