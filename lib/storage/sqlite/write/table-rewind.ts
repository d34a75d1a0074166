/** Takes a closed database back to an earlier log position. Runs in a worker thread. */
import type { Database } from 'better-sqlite3';
import { isPageKey } from '../../../protocol/pages.ts';
import { ExpiryBlocks } from '../format/expiry-blocks.ts';
import { prepareRowInsert, receivedRow } from '../format/row-columns.ts';
import { indexPages, readAppliedState, replaceEpochs } from '../format/schema.ts';
import { checkpointBeforeClose, openWriter } from '../format/sqlite-connection.ts';
import type { RewindRequest } from '../store-calls.ts';

/** Does what `StoreProvider.rewind` describes, in one transaction. */
export function rewindDatabaseFile(request: RewindRequest): void {
  const database = openWriter(request.path);
  try {
    if (readAppliedState(database).lsn <= request.point.lsn) return;
    // This commit must sync, unlike all others. The log is cut next, and can't repeat the transaction.
    database.pragma('synchronous = FULL');
    database.transaction(() => rewind(database, request)).immediate();
    checkpointBeforeClose(database);
  } finally {
    database.close();
  }
}

function rewind(database: Database, { point, epochs, keys, rows }: RewindRequest): void {
  const remove = database.prepare('DELETE FROM kv WHERE key = ?');
  for (const key of keys) remove.run(key);
  const insert = prepareRowInsert(database);
  const lastRowId = database.prepare<[], number>('SELECT last_insert_rowid()').pluck();
  const deadlines = [];
  for (const row of rows) {
    insert(receivedRow(row));
    if (row.expiresAtMs !== null) deadlines.push(row.expiresAtMs, lastRowId.get()!);
  }
  new ExpiryBlocks(database).lower(deadlines);
  if (rows.some(({ key }) => isPageKey(key))) indexPages(database);
  database.prepare('DELETE FROM answers WHERE lsn > ?').run(point.lsn);
  database.prepare('UPDATE applied SET lsn = ?, chain = ?').run(point.lsn, point.chain);
  replaceEpochs(database, epochs);
}
