/**
 * Divides the keys of a script that uses more of them than one batch takes. These functions are pure.
 *
 * The last batch of the commit has the keys that the script declares or stores, and others if they fit. The rest are
 * only read or deleted. They go into parts (see key-parts.ts).
 */
import type { Bytes } from '../resp/reply.ts';
import { hasNotGrown } from '../view/size-limit.ts';
import type { Rows } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';
import { keyPartsOf } from './key-parts.ts';

interface KeySources {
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

export function fitsBatch(evaluation: Evaluation, batchKeysMax: number): boolean {
  const { reads, writes } = evaluation;
  const keyCount = writes.keys().reduce((count, key) => count + Number(!reads.has(key)), reads.size);
  return keyCount <= roomForKeys(evaluation, batchKeysMax);
}

/** Returns an evaluation that has only the keys of the last batch, and all others in `bulk`. */
export function divideBulk(evaluation: Evaluation, sources: KeySources, batchKeysMax: number): Evaluation {
  const { reads, writes, removals, isVoid } = evaluation;
  const { items } = sources;
  const guarded = guardedKeys(evaluation, sources, roomForKeys(evaluation, batchKeysMax));
  const isGuarded = ([key]: readonly [Bytes, unknown]): boolean => guarded.has(key);
  const usedKeys = isVoid ? [] : [...reads.keys(), ...writes.keys().filter((key) => !reads.has(key))];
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

/** Returns true if the commands have deleted this key, and know no more of it than whether it existed. */
export function isOnlyRemoved(key: Bytes, { reads, writes, removals }: Evaluation): boolean {
  return removals.has(key) && reads.get(key) === 'existence' && writes.get(key) === undefined;
}

/** A message takes two operations of the batch. A new page takes one, but most of many go ahead of it. */
function roomForKeys({ writes, messages }: Evaluation, batchKeysMax: number): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return batchKeysMax - Math.min(pageCount, PAGE_OPERATIONS_MAX) - 2 * messages.length;
}

function guardedKeys(
  evaluation: Evaluation,
  { items, given, declared }: KeySources,
  room: number,
): Set<Bytes> {
  const { reads, writes, isVoid } = evaluation;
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
  // A complete run asks for no further row, because the first keys of a busy queue differ in each run.
  const first = fits(FIRST_KEYS) ? looked.slice(0, FIRST_KEYS) : [];
  return new Set([...guarded, ...first.filter((key) => isVoid || given.has(key))]);
}
