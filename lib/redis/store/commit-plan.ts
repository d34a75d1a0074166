/** Arranges the writes of an evaluation in batches. Almost always, that is one guarded batch. This module is pure. */
import { LIMITS, MIB } from '../../base/limits.ts';
import { hasNotGrown } from '../../evaluator/view/size-limit.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { conditionalOperations } from './batch-operations.ts';
import type { Operation } from './cluster.ts';
import { type KeyLayout, sendable } from '../../evaluator/stored/key-layout.ts';

type Batches = readonly (readonly Operation[])[];

export interface CommitPlan {
  /** New pages that do not fit into the guarded batch. No reader finds them before it, and it checks that they exist. */
  readonly pagesAhead: Batches;
  /** Deletes that do not fit. They come first, so that a crash leaves no cache entry that its tag has forgotten. */
  readonly removalsBefore: Batches;
  readonly guarded: readonly Operation[];
  /** The same deletes again, for entries that were saved while their tag still named them. */
  readonly removalsAfter: Batches;
}

/** Batches of this size hold up the writes of other clients only briefly. */
const PART_BYTES = 4 * MIB;
const PART_OPERATIONS = 4_000;

/** @param mayRemoveInParts true for a lone script. If it only removes, it may exceed a batch, and is then not atomic. */
export function planCommit(
  layout: KeyLayout,
  rows: Rows,
  evaluation: Evaluation,
  mayRemoveInParts: boolean,
): CommitPlan {
  const { reads, writes } = evaluation;
  const isInParts =
    mayRemoveInParts && reads.size > LIMITS.batchOperationsMax && onlyRemoves(rows, evaluation);
  const bulkKeys = isInParts ? [...evaluation.removals].filter((key) => isOnlyRemoved(key, evaluation)) : [];
  const keys = new Set([...reads.keys(), ...writes.keys()]);
  for (const key of bulkKeys) keys.delete(key);
  const deletesOf = (each: readonly Bytes[]): Batches =>
    inParts(each.map((key) => ({ del: layout.storedKey(key) })));
  const { ahead, operations } = withPages(
    layout,
    evaluation,
    conditionalOperations(layout, [...keys], rows, evaluation),
  );
  return {
    pagesAhead: ahead,
    removalsBefore: deletesOf(bulkKeys.filter((key) => writes.has(key))),
    guarded: operations,
    removalsAfter: operations.length === 0 ? [] : deletesOf(bulkKeys),
  };
}

/** Returns true if the commands have deleted this key, and know no more of it than whether it existed. */
export function isOnlyRemoved(key: Bytes, { reads, writes, removals }: Evaluation): boolean {
  return removals.has(key) && reads.get(key) === 'existence' && writes.get(key) === undefined;
}

function onlyRemoves({ items }: Rows, { writes }: Evaluation): boolean {
  return [...writes].every(
    ([key, item]) => item === undefined || hasNotGrown(items.get(key)?.value, item.value),
  );
}

function withPages(
  layout: KeyLayout,
  { writes }: Evaluation,
  headOperations: readonly Operation[],
): { readonly ahead: Batches; readonly operations: readonly Operation[] } {
  const puts: { readonly set: string; readonly value: string | Uint8Array }[] = [];
  const deletes: Operation[] = [];
  for (const [key, item] of writes) {
    item?.pages?.forEach((value, id) => puts.push({ set: layout.pageKey(key, id), value: sendable(value) }));
    item?.replacedIds?.forEach((id) => deletes.push({ del: layout.pageKey(key, id) }));
  }
  if (puts.length === 0 && deletes.length === 0) return { ahead: [], operations: headOperations };
  const parts = inParts(puts);
  const ahead = parts.length > 1 ? parts : [];
  const checks = (): Operation[] => puts.map(({ set }) => ({ check: set, ifMatch: '*' }));
  const operations = [...(ahead.length === 0 ? puts : checks()), ...headOperations];
  // The primary sweeps the replaced pages that this batch has no room for.
  const hasRoom = operations.length + deletes.length <= PART_OPERATIONS;
  return { ahead, operations: hasRoom ? [...operations, ...deletes] : operations };
}

function inParts(operations: readonly Operation[]): Batches {
  const parts: Operation[][] = [];
  let bytes = Infinity;
  for (const operation of operations) {
    const valueBytes = 'value' in operation ? operation.value.length : 0;
    if (bytes + valueBytes > PART_BYTES || parts.at(-1)!.length === PART_OPERATIONS) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)!.push(operation);
    bytes += valueBytes;
  }
  return parts;
}
