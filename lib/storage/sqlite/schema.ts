/**
 * Defines the schema of a Shiplog database, and checks that a file has it. Snapshots have the same schema.
 *
 *   kv       one row per key, with an index of expiry times (from format 2 on), and one of pages if it has had any
 *   applied  one row: the cluster's id, and the log position up to which `kv` has been updated
 *   epochs   the epoch history up to that position
 *   answers  idempotency records (from format 3 on): see idempotency-table.ts
 *   renewed  the values that the log's renewals leave out (from format 7 on): see renewed-table.ts
 *
 * All tables change in one transaction, so the rows always match the position (compare etcd#13766).
 *
 * `kv` is deliberately not a WITHOUT ROWID table. In a benchmark with 1000-byte values, WITHOUT ROWID needed
 * 3 times the space and 5 times the time. With 100-byte values, it was barely faster than an ordinary table.
 */
import type { Database } from 'better-sqlite3';
import { type Epoch, EpochHistory } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { FIRST_WRITE_LEVEL, WRITE_KINDS } from '../../protocol/write-level.ts';
import { PAGE_ID_LENGTH, PAGE_MARK, PAGE_SUFFIX_BYTES } from '../../protocol/pages.ts';
import type { AppliedState } from '../table/store.ts';
import type { AppliedRecord } from './applied-record.ts';

/** "Ship" in ASCII. `file` and `sqlite3 .dbinfo` show it. */
export const APPLICATION_ID = 0x53686970;
/**
 * The format versions of a database file, stored in SQLite's `user_version`.
 *
 * A file is upgraded only when it first needs a newer feature, so that earlier releases can read it until
 * then. It is never downgraded. A release refuses to open a version that it does not know.
 */
const FORMAT = {
  first: FIRST_WRITE_LEVEL,
  withDeadlines: WRITE_KINDS.expiry.level,
  withAnswers: WRITE_KINDS.answers.level,
  withBinaryValues: WRITE_KINDS.binary.level,
  withRenewals: WRITE_KINDS.renewals.level,
  withPages: WRITE_KINDS.pages.level,
  withExpiryBuckets: WRITE_KINDS.expiryBuckets.level,
} as const;

const TABLES = {
  // `expires_at_ms` is null for a row that never expires. Despite its name, the `digest` column only marks
  // binary values (see row-columns.ts).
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
} as const;

/** The index is partial, so rows that never expire cost nothing. */
const DEADLINE_INDEX = {
  kv_by_deadline: 'CREATE INDEX kv_by_deadline ON kv(expires_at_ms, key) WHERE expires_at_ms IS NOT NULL',
} as const;
/** The bucket of a row's expiry time: that time divided by `EXPIRY_BUCKET_MS`. */
export const EXPIRY_BUCKET = 'expires_at_ms >> 20';
/**
 * Replaces `DEADLINE_INDEX` in format 13. Its entries sort by bucket and LSN, so written rows go to the ends of their
 * buckets, and share pages. Sorted by exact time, nearly every row of a transaction would be on a page of its own.
 * The entries still hold that time, so finding expired rows reads only the index.
 *
 * A node that lacks the disk space to build it keeps the old index, so a file of that format has either one.
 */
const BUCKET_INDEX = {
  kv_by_expiry_bucket: `CREATE INDEX kv_by_expiry_bucket ON kv(${EXPIRY_BUCKET}, lsn, expires_at_ms) WHERE expires_at_ms IS NOT NULL`,
} as const;
const ANSWERS = `CREATE TABLE answers(
  lsn INTEGER PRIMARY KEY,
  request_id BLOB NOT NULL UNIQUE,
  fingerprint BLOB NOT NULL,
  outcome TEXT NOT NULL,
  wall_ms INTEGER NOT NULL
) STRICT`;
const RENEWED = {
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
 * A file of format 8 gets it only with its first page, so that other tables pay nothing for it.
 */
const MARKED_INDEX = {
  kv_marked: `CREATE INDEX kv_marked ON kv(${IS_PAGE}, key, lsn, expires_at_ms) WHERE ${HAS_PAGE_MARK}`,
} as const;

/** Creates the tables in an empty database, at LSN 0 of the cluster `clusterId`. */
export function createSchema(database: Database, clusterId: string): void {
  // With auto-vacuum, the file shrinks whenever a transaction frees pages. It must precede the first table.
  database.pragma('auto_vacuum = FULL');
  database.exec('BEGIN IMMEDIATE');
  for (const sql of Object.values(TABLES)) database.exec(sql);
  database.pragma(`application_id = ${APPLICATION_ID}`);
  database.pragma(`user_version = ${FORMAT.first}`);
  database.prepare('INSERT INTO applied(one, cluster_id, lsn, chain) VALUES (1, ?, 0, 0)').run(clusterId);
  database.exec('COMMIT');
}

/** Call this in the transaction that writes the first row with an expiry time. */
export function allowDeadlines(database: Database): void {
  if (allowsDeadlines(database)) return;
  for (const sql of Object.values(DEADLINE_INDEX)) database.exec(sql);
  database.pragma(`user_version = ${FORMAT.withDeadlines}`);
}

/** Call this in the transaction that writes the first idempotency record. */
export function allowIdempotencyRecords(database: Database): void {
  allowDeadlines(database);
  database.exec(ANSWERS);
  database.pragma(`user_version = ${FORMAT.withAnswers}`);
}

/** Call this in the transaction that writes the first binary value. */
export function allowBinaryValues(database: Database): void {
  if (allowsBinaryValues(database)) return;
  if (!hasIdempotencyRecords(database)) allowIdempotencyRecords(database);
  database.pragma(`user_version = ${FORMAT.withBinaryValues}`);
}

export function allowRenewals(database: Database): void {
  if (allowsRenewals(database)) return;
  allowBinaryValues(database);
  for (const sql of Object.values(RENEWED)) database.exec(sql);
  database.pragma(`user_version = ${FORMAT.withRenewals}`);
}

/** Raises the file's format version to that of the gated formats at `writeLevel`: see protocol/format-gate. */
export function allowGatedFormats(database: Database, writeLevel: number): void {
  if (writeLevel >= FORMAT.withExpiryBuckets && formatOf(database) < FORMAT.withDeadlines) {
    // The file has no index to replace, for example because it is being loaded from a backup.
    database.exec(BUCKET_INDEX.kv_by_expiry_bucket);
    database.pragma(`user_version = ${FORMAT.withDeadlines}`);
  }
  if (writeLevel >= FORMAT.withRenewals) allowRenewals(database);
  for (const format of [FORMAT.withPages, FORMAT.withExpiryBuckets]) {
    if (writeLevel >= format && formatOf(database) < format) database.pragma(`user_version = ${format}`);
  }
}

/** Returns true if the file's format allows the index of expiry buckets, but the file still has the old index. */
export function lacksExpiryBuckets(database: Database): boolean {
  return formatOf(database) >= FORMAT.withExpiryBuckets && !hasExpiryBuckets(database);
}

export function hasExpiryBuckets(database: Database): boolean {
  return formatOf(database) >= FORMAT.withExpiryBuckets && hasIndex(database, 'kv_by_expiry_bucket');
}

/** Replaces the index of expiry times, which reads the whole table once. Call it in a transaction. */
export function indexExpiryBuckets(database: Database): void {
  database.exec('DROP INDEX kv_by_deadline');
  database.exec(BUCKET_INDEX.kv_by_expiry_bucket);
}

function hasIndex(database: Database, name: string): boolean {
  return database.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(name) !== undefined;
}

/** Call this in the transaction that writes the first page. Building the index reads the whole table once. */
export function allowPages(database: Database): void {
  if (hasHadPages(database)) return;
  allowGatedFormats(database, FORMAT.withPages);
  database.exec(MARKED_INDEX.kv_marked);
}

export function hasHadPages(database: Database): boolean {
  return formatOf(database) >= FORMAT.withPages && hasIndex(database, 'kv_marked');
}

export function allowsDeadlines(database: Database): boolean {
  return formatOf(database) >= FORMAT.withDeadlines;
}

export function allowsRenewals(database: Database): boolean {
  return formatOf(database) >= FORMAT.withRenewals;
}

function allowsBinaryValues(database: Database): boolean {
  return formatOf(database) >= FORMAT.withBinaryValues;
}

export function hasIdempotencyRecords(database: Database): boolean {
  return formatOf(database) >= FORMAT.withAnswers;
}

export function formatOf(database: Database): number {
  return database.pragma('user_version', { simple: true }) as number;
}

/** Returns whether the file has auto-vacuum. Files from release 0.5 or earlier do not. */
export function givesSpaceBack(database: Database): boolean {
  return database.pragma('auto_vacuum', { simple: true }) !== 0;
}

/**
 * Throws unless the file is a Shiplog database of a known format. Extra tables, triggers and views are
 * refused too: a snapshot comes from another machine, and a trigger in it would run on this node.
 * @throws ShiplogError `data-directory-invalid`.
 */
export function assertSchema(database: Database, path: string): void {
  const applicationId = database.pragma('application_id', { simple: true }) as number;
  if (applicationId !== APPLICATION_ID) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} is no Shiplog database: its application id is 0x${hex32(applicationId)}, ` +
        `expected 0x${hex32(APPLICATION_ID)}`,
    );
  }
  const format = formatOf(database);
  if (format < FORMAT.first || format > FORMAT.withExpiryBuckets) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has format ${format}, this version of Shiplog reads up to ${FORMAT.withExpiryBuckets}: ` +
        (format > FORMAT.withExpiryBuckets
          ? 'run the newer Shiplog that wrote it'
          : 'it was never completely written'),
    );
  }
  // List the schema objects. Leave out the two indexes that SQLite creates by itself, which have no SQL text
  // to compare. Excluding them by name is safe: SQLite lets no other object take these names.
  const found = database
    .prepare<[], { name: string; sql: string | null }>(
      "SELECT name, sql FROM sqlite_schema WHERE name NOT IN ('sqlite_autoindex_kv_1', " +
        "'sqlite_autoindex_answers_1')",
    )
    .all();
  const expected = new Map<string, string>(
    Object.entries({
      ...TABLES,
      ...(format >= FORMAT.withDeadlines && (hasExpiryBuckets(database) ? BUCKET_INDEX : DEADLINE_INDEX)),
      ...(format >= FORMAT.withAnswers && { answers: ANSWERS }),
      ...(format >= FORMAT.withRenewals && RENEWED),
      ...(hasHadPages(database) && MARKED_INDEX),
    }),
  );
  const foreign = found.find((entry) => expected.get(entry.name) !== entry.sql);
  if (foreign !== undefined || found.length !== expected.size) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has other tables than a Shiplog database: ` +
        (foreign?.name ?? `${found.length}, expected ${expected.size}`),
    );
  }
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
  const applied = database
    .prepare<[], { cluster_id: string; lsn: number; chain: number }>(
      'SELECT cluster_id, lsn, chain FROM applied',
    )
    .get();
  if (applied === undefined) {
    throw new ShiplogError('data-directory-invalid', `${database.name} does not say which position it holds`);
  }
  const epochs = database
    .prepare<[], EpochRow>('SELECT number, id, first_lsn, last_lsn, end_chain FROM epochs ORDER BY number')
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
}
