/** Writes the table `renewed`, which storage/table/write/renewed-values explains. Runs in the writer thread. */
import type { Database } from 'better-sqlite3';
import type { RenewedValue, RenewedValueChanges } from '../../table/store.ts';

/** A transaction removes at most this many values more than it adds, so that it stays short. */
const EXTRA_REMOVALS_MAX = 1024;

export function changeRenewedValues(database: Database, changes: RenewedValueChanges): void {
  const { values, removedThroughLsn } = changes;
  if (values.length > 0) keepRenewedValues(database, values);
  database
    .prepare('DELETE FROM renewed WHERE rowid IN (SELECT rowid FROM renewed WHERE last_lsn <= ? LIMIT ?)')
    .run(removedThroughLsn, values.length + EXTRA_REMOVALS_MAX);
}

function keepRenewedValues(database: Database, values: readonly RenewedValue[]): void {
  const upsert = database.prepare(
    'INSERT INTO renewed(id, last_lsn, value) VALUES (?, ?, ?) ' +
      'ON CONFLICT(id) DO UPDATE SET last_lsn = max(last_lsn, excluded.last_lsn)',
  );
  for (const { id, lastLsn, value } of values) upsert.run(id, lastLsn, value);
}
