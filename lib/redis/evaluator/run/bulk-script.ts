/**
 * Pure functions that plan the commit of a Lua script whose keys don't fit in one write request. They divide
 * the keys into two sets:
 * - The *guarded* keys go into the final request, which commits the script only if they have not changed
 *   since it read them. This set has the script's KEYS and every key in which the script stores a value.
 *   Other keys are added while the request has room.
 * - The remaining keys go into separate requests (key-parts.ts). The script has only read or deleted them.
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
   * The rows that were fetched before the script started. Only these can be checked for conflicts in the
   * commit request. The main thread builds that request, and it does not have the rows that the script's
   * thread fetched later.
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
 * The request that commits a script checks that the keys which the script has read are unchanged. If they
 * don't all fit into the request, it includes at most this many keys that are neither in KEYS nor set by the
 * script. It takes those that were read first, because a script usually begins with the key that names the
 * others, such as a list of job ids.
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
  // The keys that the script has read don't all fit in the commit request, so include only the earliest.
  //
  // Including a key that was not fetched in advance (`given`) forces the script to run again. On a busy job
  // queue, that could repeat forever, because each run reads different jobs. So leave such keys out, unless
  // the script must run again anyway (`isIncomplete`).
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isIncomplete || given.has(key))]);
}
