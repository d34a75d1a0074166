/** Restores a moment into memory, with the product's plan and reader. The simulation has no SQLite. */
import { ArchiveReader, type ReaderOptions } from '../../../../lib/archive/archive-reader.ts';
import { planRestore } from '../../../../lib/archive/restore-plan.ts';
import type { Moment } from '../../../../lib/protocol/moment.ts';
import { operationsOf } from '../../../../lib/protocol/operation-codec.ts';
import type { Table } from './branch.ts';
import { labelOf } from '../value-label.ts';

export interface RestoredTable {
  readonly lsn: number;
  readonly table: Table;
}

export async function restoreTable(options: ReaderOptions, moment: Moment): Promise<RestoredTable> {
  const plan = planRestore(options.catalog, moment);
  const reader = new ArchiveReader(options);
  const table: Table = new Map();
  for await (const rows of reader.rows(plan.snapshot)) {
    for (const { key, value, lsn, expiresAtMs, isBinary } of rows) {
      const label = labelOf(isBinary ? value : value.toString());
      table.set(key.toString(), { value: label, lsn, expiresAtMs });
    }
  }
  let { lsn } = plan.snapshot;
  for await (const batch of reader.replay(plan)) {
    for (const [index, operation] of operationsOf(batch).entries()) {
      lsn = batch.firstLsn + index;
      if (operation.kind === 'delete') table.delete(operation.key);
      if (operation.kind !== 'put' && operation.kind !== 'renew') continue;
      table.set(operation.key, {
        value: operation.kind === 'put' ? labelOf(operation.value) : table.get(operation.key)!.value,
        lsn,
        expiresAtMs: operation.expiresAtMs ?? null,
      });
    }
  }
  return { lsn, table };
}
