/**
 * Plans the commit of a *bulk script*: a Lua script whose keys don't fit in one write request.
 * - The *guarded* keys go into the commit request, which checks that they are unchanged. They are the
 *   script's KEYS, every key that gets a value, and others while there is room.
 * - The remaining keys, which the script has only read or deleted, go into separate requests (key-parts.ts).
 */
import type { Bytes } from '../resp/reply.ts';
import { hasNotGrown } from '../view/size-limit.ts';
import type { Rows } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';
import { type BulkKeys, keyPartsOf } from './key-parts.ts';

export type BulkEvaluation = Evaluation & { readonly bulk: BulkKeys };

interface KeySources {
  /** All rows that were available to the script, including those fetched while it ran. */
  readonly items: Rows['items'];
  /**
   * The rows fetched before the script started. The main thread, which builds the commit request, can check
   * only these for conflicts.
   */
  readonly given: Rows['items'];
  readonly declared: readonly Bytes[];
}

/** A commit request spends at most this many operations on pages. Earlier requests upload the rest. */
export const PAGE_OPERATIONS_MAX = 4_000;
/**
 * If not all keys that were read can be guarded, this many of the first are. A script usually begins with the
 * key that names the others, such as a list of job ids.
 */
const FIRST_KEYS = 256;

export function fitsBatch(evaluation: Evaluation, batchKeysMax: number): boolean {
  const { reads, writes } = evaluation;
  const keyCount = writes.keys().reduce((count, key) => count + Number(!reads.has(key)), reads.size);
  return keyCount <= roomForKeys(evaluation, batchKeysMax);
}

/** Keeps the guarded keys in `reads` and `writes`, and moves the others to `bulk`. */
export function divideBulk(
  evaluation: Evaluation,
  sources: KeySources,
  batchKeysMax: number,
): BulkEvaluation {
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

/** Returns how many keys fit in the commit request. A key or page takes one operation, a message two. */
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
  // Guarding a key outside `given` forces a rerun. On a busy queue, where each run reads other jobs, that
  // could repeat forever. So leave such keys out, unless the script must run again anyway.
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isIncomplete || given.has(key))]);
}
