/**
 * Plans the commit of a script that uses more keys than fit in one atomic write batch. These functions are
 * pure.
 *
 * The final batch has the keys that the script declares in KEYS or stores values in, and more keys if they
 * fit. These are the *guarded* keys: the batch fails if any that the script read has changed. The remaining
 * keys were only read or deleted, and go into separate requests (see key-parts.ts).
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
   * The rows that the main thread read before the script started. The write request that commits the script
   * can check only these rows for conflicts.
   */
  readonly given: Rows['items'];
  readonly declared: readonly Bytes[];
}

/**
 * A script with too many keys for one write request commits in several. The final, atomic request has room
 * for this many operations on the pages of large collections.
 */
export const PAGE_OPERATIONS_MAX = 4_000;
/**
 * If a script reads more keys than its commit request can check for conflicts, that request checks the first
 * keys read, up to this number. A script usually starts with the keys from which it finds all the others.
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
 * Returns how many keys fit in the write request that commits a script. Each published message uses two
 * operations. Each new page uses one, up to a limit beyond which pages are written in advance.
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
  // If the script had all its data, choose only keys that the main thread has already read. Any other key
  // would force another run, and on a busy queue each run starts with different keys.
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isIncomplete || given.has(key))]);
}
