/** Builds a database file with every table and index, long keys and values, and the traces of many deletes. */
import { createHash } from 'node:crypto';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { PAGE_MARK, pageKeyOf } from '../../../lib/protocol/pages.ts';
import { indexPages, storeEpochsChecksum } from '../../../lib/storage/sqlite/format/schema.ts';
import { createSqliteDatabase } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { TEST_CLUSTER_ID } from './store-suite.ts';
import { checksumOfRow } from '../../../lib/storage/sqlite/format/row-checksum.ts';

/** All deleted keys and values, and all renewed values, consist of this text. */
export const DELETED = 'GONE';

export const BACK_TO_FORMAT_13 = `DROP TABLE expiry_blocks; DROP TABLE epochs_crc;
UPDATE kv SET digest = nullif(digest & 1, 0) WHERE digest NOT NULL;
CREATE INDEX kv_by_expiry_bucket ON kv(expires_at_ms >> 20, lsn, expires_at_ms) WHERE expires_at_ms IS NOT NULL;
PRAGMA user_version = 13`;

export const BACK_TO_FORMAT_8 = `${BACK_TO_FORMAT_13};
DROP INDEX kv_by_expiry_bucket;
CREATE INDEX kv_by_deadline ON kv(expires_at_ms, key) WHERE expires_at_ms IS NOT NULL;
PRAGMA user_version = 8`;

/** Gives the blocks their bounds, after a test has inserted rows by SQL. */
export const BOUND_BLOCKS = `REPLACE INTO expiry_blocks
SELECT rowid >> 5, min(expires_at_ms) FROM main.kv WHERE expires_at_ms NOT NULL GROUP BY 1`;

export interface WornTableOptions {
  readonly rowCount: number;
  readonly format?: 8 | 13 | 14;
}

/** Returns the open database. */
export function createWornTable(path: string, { rowCount, format = 14 }: WornTableOptions): Database {
  createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
  const database = new SqliteDatabase(path);
  database.pragma('synchronous = OFF');
  database.transaction(() => {
    indexPages(database);
    if (format < 14) database.exec(format === 8 ? BACK_TO_FORMAT_8 : BACK_TO_FORMAT_13);
    database.prepare('UPDATE applied SET lsn = ?').run(rowCount);
    database.prepare('INSERT INTO epochs VALUES (1, ?, 1, NULL, NULL)').run('e'.repeat(32));
    if (format === 14) storeEpochsChecksum(database);
    const insert = database.prepare('INSERT INTO kv VALUES (?, ?, ?, ?, ?)');
    const answer = database.prepare("INSERT INTO answers VALUES (?, ?, x'00', 'done', 5)");
    const renew = database.prepare('INSERT INTO renewed VALUES (?, ?, ?)');
    const remove = database.prepare('DELETE FROM kv WHERE key = ?');
    const doomed: string[] = [];
    for (let lsn = 1; lsn <= rowCount; lsn += 1) {
      const hash = createHash('md5').update(String(lsn)).digest();
      const id = hash.toString('hex');
      const isDoomed = hash[1]! % 3 === 0;
      const filler = isDoomed ? DELETED : 'kept';
      const name = id + filler.repeat(lsn % 13 === 0 ? 246 : 2);
      const key = [pageKeyOf(id, id), id + PAGE_MARK][lsn % 17] ?? name;
      const valueBytes = lsn % 29 === 0 ? 40 * hash[2]! + 3000 : hash[2]!;
      const value = filler.repeat(valueBytes >> 2);
      const expiresAtMs = lsn % 4 === 0 ? null : hash.readUIntBE(3, 5);
      insert.run(
        key,
        value,
        lsn,
        expiresAtMs,
        format < 14 ? null : checksumOfRow({ key, value, lsn, expiresAtMs }),
      );
      if (lsn % 5 === 0) answer.run(lsn, hash);
      if (lsn % 11 === 0) renew.run(id, hash[4], DELETED.repeat(20));
      // Later rows reuse the freed pages, so their unused parts hold old data.
      if (isDoomed) doomed.push(key);
      if (lsn % 200 === 0 || lsn === rowCount) for (const each of doomed.splice(0)) remove.run(each);
    }
    if (format === 14) database.exec(BOUND_BLOCKS);
  })();
  return database;
}
