/** Arranges the writes of an evaluation in batches. Almost always, that is one guarded batch. This module is pure. */
import { MIB } from '../../base/limits.ts';
import { PART_OPERATIONS } from '../../evaluator/run/bulk-script.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { conditionalOperations } from './batch-operations.ts';
import type { Operation } from './cluster.ts';
import { type KeyLayout, sendable } from '../../evaluator/stored/key-layout.ts';

type Batches = readonly (readonly Operation[])[];

export interface CommitPlan {
  /** New pages that do not fit into the guarded batch. No reader finds them before it, and it checks that they exist. */
  readonly pagesAhead: Batches;
  readonly guarded: readonly Operation[];
}

/** Batches of this size hold up the writes of other clients only briefly. */
const PART_BYTES = 4 * MIB;

export function planCommit(layout: KeyLayout, rows: Rows, evaluation: Evaluation): CommitPlan {
  const keys = new Set([...evaluation.reads.keys(), ...evaluation.writes.keys()]);
  return withPages(layout, evaluation, conditionalOperations(layout, [...keys], rows, evaluation));
}

function withPages(
  layout: KeyLayout,
  { writes }: Evaluation,
  headOperations: readonly Operation[],
): CommitPlan {
  const puts: { readonly set: string; readonly value: string | Uint8Array }[] = [];
  const deletes: Operation[] = [];
  for (const [key, item] of writes) {
    item?.pages?.forEach((value, id) => puts.push({ set: layout.pageKey(key, id), value: sendable(value) }));
    item?.replacedIds?.forEach((id) => deletes.push({ del: layout.pageKey(key, id) }));
  }
  if (puts.length === 0 && deletes.length === 0) return { pagesAhead: [], guarded: headOperations };
  const parts = inParts(puts);
  const ahead = parts.length > 1 ? parts : [];
  const checks = (): Operation[] => puts.map(({ set }) => ({ check: set, ifMatch: '*' }));
  const operations = [...(ahead.length === 0 ? puts : checks()), ...headOperations];
  // The primary sweeps the replaced pages that this batch has no room for.
  const hasRoom = operations.length + deletes.length <= PART_OPERATIONS;
  return { pagesAhead: ahead, guarded: hasRoom ? [...operations, ...deletes] : operations };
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
