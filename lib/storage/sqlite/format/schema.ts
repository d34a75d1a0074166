/**
 * Defines the schema of a Shiplog database. Snapshots have the same schema. table-migration.ts knows the older ones.
 *
 *   kv             one row per key, with an index of pages if it has had any
 *   expiry_blocks  when the rows of `kv` expire at the earliest: see expiry-blocks.ts
 *   applied        one row: the cluster's id, and the log position up to which `kv` has been updated
 *   epochs         the epoch history up to that position
 *   epochs_crc     one row: the checksum of `epochs`
 *   answers        idempotency records: see idempotency-table.ts
 *   renewed        the values that the log's renewals leave out: see table/write/renewed-values.ts
 *
 * All tables change in one transaction, so the rows always match the position (compare etcd#13766).
 *
 * `kv` is deliberately not a WITHOUT ROWID table. In a benchmark with 1000-byte values, WITHOUT ROWID needed
 * 3 times the space and 5 times the time. With 100-byte values, it was barely faster than an ordinary table.
 */
import type { Database } from 'better-sqlite3';
import { crc32 } from 'node:zlib';
import { type Epoch, EpochHistory } from '../../../protocol/epoch-history.ts';
import { ShiplogError } from '../../../base/errors.ts';
import { PAGE_ID_LENGTH, PAGE_MARK, PAGE_SUFFIX_BYTES } from '../../../protocol/pages.ts';
import type { AppliedState } from '../../table/store.ts';
import { DamagedTableError } from '../../table/check/table-damage.ts';
import type { AppliedRecord } from '../applied-record.ts';
import { statementOf } from './statement-cache.ts';

/** "Ship" in ASCII. `file` and `sqlite3 .dbinfo` show it. */
export const APPLICATION_ID = 0x53686970;
/**
 * The format of a database file, stored in SQLite's `user_version`. A release refuses a higher one.
 * It is unrelated to the write level, which has the same value only by chance.
 */
export const TABLE_FORMAT = 14;

/** The SQL of each table and index that every file has. A file's text must match it exactly. */
export const SCHEMA = {
  // `expires_at_ms` is null for a row that never expires. `digest` is the row's checksum (see row-checksum.ts).
  kv: `CREATE TABLE kv(
  key TEXT NOT NULL PRIMARY KEY,
  value TEXT NOT NULL,
  lsn INTEGER NOT NULL,
  expires_at_ms INTEGER,
  digest INTEGER
) STRICT`,
  applied: `CREATE TABLE applied(
  one INTEGER PRIMARY KEY CHECK (one = 1),
  cluster_id TEXT NOT NULL,
  lsn INTEGER NOT NULL,
  chain INTEGER NOT NULL
) STRICT`,
  epochs: `CREATE TABLE epochs(
  number INTEGER PRIMARY KEY,
  id TEXT NOT NULL,
  first_lsn INTEGER NOT NULL,
  last_lsn INTEGER,
  end_chain INTEGER
) STRICT`,
  epochs_crc: 'CREATE TABLE epochs_crc(crc INTEGER NOT NULL) STRICT',
  expiry_blocks: 'CREATE TABLE expiry_blocks(block INTEGER PRIMARY KEY, earliest_ms INTEGER NOT NULL) STRICT',
  expiry_blocks_by_time: 'CREATE INDEX expiry_blocks_by_time ON expiry_blocks(earliest_ms)',
  answers: `CREATE TABLE answers(
  lsn INTEGER PRIMARY KEY,
  request_id BLOB NOT NULL UNIQUE,
  fingerprint BLOB NOT NULL,
  outcome TEXT NOT NULL,
  wall_ms INTEGER NOT NULL
) STRICT`,
  renewed: 'CREATE TABLE renewed(id TEXT NOT NULL, last_lsn INTEGER NOT NULL, value ANY NOT NULL) STRICT',
  renewed_by_id: 'CREATE UNIQUE INDEX renewed_by_id ON renewed(id)',
  renewed_by_lsn: 'CREATE INDEX renewed_by_lsn ON renewed(last_lsn)',
} as const;

/** These conditions look at bytes, because SQLite's functions for text stop at a NUL. */
const KEY_BYTES = 'CAST(key AS BLOB)';
const MARK_BYTES = `x'${Buffer.from(PAGE_MARK).toString('hex')}'`;
export const HAS_PAGE_MARK = `instr(${KEY_BYTES}, ${MARK_BYTES}) > 0`;
/** This is `isPageKey` in SQL. */
export const IS_PAGE =
  `(length(${KEY_BYTES}) > ${PAGE_SUFFIX_BYTES} ` +
  `AND substr(${KEY_BYTES}, -${PAGE_SUFFIX_BYTES}, ${PAGE_MARK.length}) = ${MARK_BYTES} ` +
  `AND CAST(substr(${KEY_BYTES}, -${PAGE_ID_LENGTH}) AS TEXT) GLOB '${'[0-9a-f]'.repeat(PAGE_ID_LENGTH)}')`;
/**
 * An index of the pages, and apart from them, of ordinary keys that contain the mark and may sort among pages.
 * A file gets it only with its first page, so that other tables pay nothing for it.
 */
export const MARKED_INDEX = `CREATE INDEX kv_marked ON kv(${IS_PAGE}, key, lsn, expires_at_ms) WHERE ${HAS_PAGE_MARK}`;

/** Creates the tables in an empty database, at LSN 0 of the cluster `clusterId`. */
export function createSchema(database: Database, clusterId: string): void {
  // With auto-vacuum, the file shrinks whenever a transaction frees pages. It must precede the first table.
  database.pragma('auto_vacuum = FULL');
  database.exec('BEGIN IMMEDIATE');
  for (const sql of Object.values(SCHEMA)) database.exec(sql);
  database.pragma(`application_id = ${APPLICATION_ID}`);
  database.pragma(`user_version = ${TABLE_FORMAT}`);
  database.prepare('INSERT INTO applied(one, cluster_id, lsn, chain) VALUES (1, ?, 0, 0)').run(clusterId);
  storeEpochsChecksum(database);
  database.exec('COMMIT');
}

/** Call this in the transaction that writes a page. For the first one, it reads the whole table. */
export function indexPages(database: Database): void {
  if (!hasHadPages(database)) database.exec(MARKED_INDEX);
}

export function hasHadPages(database: Database): boolean {
  return hasObject(database, 'kv_marked');
}

export function hasObject(database: Database, name: string): boolean {
  return statementOf(database, 'SELECT 1 FROM sqlite_schema WHERE name = ?').get(name) !== undefined;
}

/** Returns the size that the file has after a checkpoint. */
export function tableBytesOf(database: Database): number {
  return (
    (database.pragma('page_count', { simple: true }) as number) *
    (database.pragma('page_size', { simple: true }) as number)
  );
}

interface EpochRow {
  readonly number: number;
  readonly id: string;
  readonly first_lsn: number;
  readonly last_lsn: number | null;
  readonly end_chain: number | null;
}

/** This takes two queries, so call it inside a transaction or while nothing else writes. */
export function readAppliedState(database: Database): AppliedState {
  const applied = statementOf<{ cluster_id: string; lsn: number; chain: number }>(
    database,
    'SELECT cluster_id, lsn, chain FROM applied',
  ).get();
  if (applied === undefined) {
    throw new ShiplogError('data-directory-invalid', `${database.name} does not say which position it holds`);
  }
  const epochs = statementOf<EpochRow>(
    database,
    'SELECT number, id, first_lsn, last_lsn, end_chain FROM epochs ORDER BY number',
  )
    .all()
    .map((row): Epoch => ({
      number: row.number,
      id: row.id,
      firstLsn: row.first_lsn,
      lastLsn: row.last_lsn,
      endChain: row.end_chain,
    }));
  return {
    clusterId: applied.cluster_id,
    lsn: applied.lsn,
    chain: applied.chain,
    history: new EpochHistory(epochs),
  };
}

export function readAppliedRecord(database: Database): AppliedRecord {
  const { clusterId, lsn, chain, history } = readAppliedState(database);
  return { clusterId, lsn, chain, epochs: history.epochs };
}

/** The history is small and rarely changes, so rewriting it is cheap. */
export function replaceEpochs(database: Database, epochs: readonly Epoch[]): void {
  database.exec('DELETE FROM epochs');
  const insert = database.prepare(
    'INSERT INTO epochs(number, id, first_lsn, last_lsn, end_chain) VALUES (?, ?, ?, ?, ?)',
  );
  for (const epoch of epochs) {
    insert.run(epoch.number, epoch.id, epoch.firstLsn, epoch.lastLsn, epoch.endChain);
  }
  storeEpochsChecksum(database);
}

export function storeEpochsChecksum(database: Database): void {
  database.prepare('REPLACE INTO epochs_crc(rowid, crc) VALUES (1, ?)').run(checksumOfEpochs(database));
}

/** @throws DamagedTableError */
export function checkEpochs(database: Database): void {
  if (!hasSoundEpochs(database)) throw new DamagedTableError('its epochs do not match their checksum');
}

export function hasSoundEpochs(database: Database): boolean {
  return database.prepare('SELECT crc FROM epochs_crc').pluck().get() === checksumOfEpochs(database);
}

function checksumOfEpochs(database: Database): number {
  return crc32(JSON.stringify(database.prepare('SELECT * FROM epochs ORDER BY number').raw().all()));
}
