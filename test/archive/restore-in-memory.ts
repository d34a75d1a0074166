import { ArchiveReader } from '../../lib/archive/archive-reader.ts';
import type { Catalog } from '../../lib/archive/catalog.ts';
import type { ObjectStore } from '../../lib/archive/object-store.ts';
import { planRestore } from '../../lib/archive/restore-plan.ts';
import type { Moment } from '../../lib/protocol/moment.ts';
import { operationsOf } from '../../lib/protocol/operation-codec.ts';
import type { Batch } from '../../lib/protocol/operation.ts';
import { asText } from '../support/as-text.ts';

/** The values by their keys. */
export type Table = Map<string, string>;

export const NEVER_ABORTED = new AbortController().signal;

/** Restores a moment with the plan and the reader of `shiplog restore`, but without SQLite. */
export async function restoreInMemory(store: ObjectStore, catalog: Catalog, moment?: Moment): Promise<Table> {
  const plan = planRestore(catalog, moment);
  const reader = new ArchiveReader({ store, catalog, signal: NEVER_ABORTED });
  const table: Table = new Map();
  for await (const rows of reader.rows(plan.snapshot)) {
    for (const { key, value } of rows) table.set(key.toString(), value.toString());
  }
  for await (const batch of reader.replay(plan)) applyBatch(table, batch);
  return table;
}

export function applyBatch(table: Table, batch: Batch): void {
  for (const operation of operationsOf(batch)) {
    if (operation.kind === 'put') table.set(operation.key, asText(operation.value));
    if (operation.kind === 'delete') table.delete(operation.key);
  }
}

export function atTime(wallMs: number): Moment {
  return { kind: 'time', wallMs };
}
