/**
 * Plans the commit of a script that uses more keys than fit in one write request. These functions are pure.
 *
 * The last request commits the script. It has the keys that the script declares in KEYS or stores values in,
 * and more keys if they fit. These are the *guarded* keys: the request fails if one of them has changed since
 * the script read it. The script has only read or deleted the other keys, which go into separate requests
 * (see key-parts.ts).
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
   * The rows that the main thread fetched before the script started in its worker thread. The main thread
   * builds the commit request from these rows, so that request can check only them for concurrent changes.
   */
  readonly given: Rows['items'];
  readonly declared: readonly Bytes[];
}

/**
 * The maximum number of operations on pages in one write request. Pages are the rows across which a large
 * collection is stored. The remainder of the request is left for the Redis keys themselves.
 */
export const PAGE_OPERATIONS_MAX = 4_000;
/**
 * If a script reads more keys than its commit request can check for conflicts, that request checks only this
 * many, in the order in which they were read. The first keys matter most, because a script usually starts
 * with a key that names the others, such as a list of job ids.
 */
const FIRST_KEYS = 256;

export function fitsBatch(evaluation: Evaluation, batchKeysMax: number): boolean {
  const { reads, writes } = evaluation;
  const keyCount = writes.keys().reduce((count, key) => count + Number(!reads.has(key)), reads.size);
  return keyCount <= roomForKeys(evaluation, batchKeysMax);
}

/**
 * Splits the result of a script that uses more keys than one write request may contain. The keys for the
 * final, atomic request stay in `reads` and `writes`, and all other keys move to `bulk`.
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
 * Returns how many keys fit in the write request that commits a script. The request holds `batchKeysMax`
 * operations. Each Pub/Sub message takes two of them, and each new page of a large collection takes one.
 * Pages take at most `PAGE_OPERATIONS_MAX`: if there are more, they are uploaded in earlier requests.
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
  // Not all keys that the script read fit in the commit request, so it checks only the first ones for
  // conflicts. Checking a key that is not in `given` means fetching it and running the script again, so skip
  // such keys unless the script must run again anyway (`isIncomplete`). Otherwise a script on a busy job
  // queue could repeat forever, because each run reads the keys of different jobs.
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isIncomplete || given.has(key))]);
}
