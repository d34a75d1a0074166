/**
 * All that the code knows of the table's older formats. A writer migrates a file as it opens it, so every other
 * module sees the format of schema.ts. Checks that only read, such as `verify`, leave an old file as it is: they need
 * only `kv`, `applied` and `epochs`, which every format has.
 *
 *   format   adds
 *   1        `kv`, `applied`, `epochs`
 *   2        `kv_by_deadline`, an index of exact expiry times
 *   3        `answers`
 *   5        binary values
 *   7        `renewed`
 *   8        `kv_marked`, with the first page
 *   13       `kv_by_expiry_bucket` in place of `kv_by_deadline`. A node that lacked the space kept the old index.
 *   14       a checksum in the column `digest`, which had only a 1 for a binary value, `epochs_crc`, and
 *            `expiry_blocks` in place of either index
 *
 * A file of any format lacks auto-vacuum if release 0.5 or earlier created it.
 *
 * Each step is one transaction, and the format changes in the last. So after a kill or on a full disk, the release
 * that wrote the file still opens it, and the next migration goes on with the unfinished step.
 */
import type { Database } from 'better-sqlite3';
import { isUtf8 } from 'node:buffer';
import { rmSync } from 'node:fs';
import { DiskFullError, isDiskFull, messageOf } from '../../../base/errors.ts';
import { MIB } from '../../../base/limits.ts';
import { bytesLacking, freeBytesBeside } from '../../../env/disk/free-bytes.ts';
import type { Value } from '../../../protocol/value.ts';
import { ExpiryBlocks } from './expiry-blocks.ts';
import { checksumOfRow } from './row-checksum.ts';
import { BYTES_FIELD } from './row-columns.ts';
import { SCHEMA, TABLE_FORMAT, hasObject, storeEpochsChecksum, tableBytesOf } from './schema.ts';
import { sqliteCodeOf } from './sqlite-code.ts';

export const DEADLINE_INDEX_NAME = 'kv_by_deadline';
const DEADLINE_INDEX = `CREATE INDEX ${DEADLINE_INDEX_NAME} ON kv(expires_at_ms, key) WHERE expires_at_ms IS NOT NULL`;

export const BUCKET_INDEX_NAME = 'kv_by_expiry_bucket';
export const BUCKET_BITS = 20;
const BUCKET_INDEX = `CREATE INDEX ${BUCKET_INDEX_NAME} ON kv(expires_at_ms >> ${BUCKET_BITS}, lsn, expires_at_ms) WHERE expires_at_ms IS NOT NULL`;

/** The first format of each object that format 1 lacks. */
const FIRST_FORMAT: Readonly<Record<string, number>> = {
  answers: 3,
  renewed: 7,
  renewed_by_id: 7,
  renewed_by_lsn: 7,
  epochs_crc: 14,
  expiry_blocks: 14,
  expiry_blocks_by_time: 14,
};

/**
 * Every row goes through the WAL. A full page splits when its rows grow, which usually adds up to this share of the
 * table to both the WAL and the database file.
 */
const GROWTH_SHARE = 0.1;
/** The table doubles if each page was exactly full with two rows. */
const GROWTH_SHARE_MAX = 1;
/** So much of a transaction may still be in SQLite's page cache, and not in its WAL. */
const CACHE_BYTES = 16 * MIB;
/** SQLite keeps a copy of the pages that a statement changes, so each one takes only a slice of the rows. */
const SLICE_ROWS_MAX = 512;
const SLICE_BYTES_MAX = 8 * MIB;
/** SQLite also rewrites its lists of free pages and its pointer maps, and each page in the WAL has a header. */
const OVERHEAD_SHARE = 0.01;
const SPARE_BYTES = MIB;

interface Step {
  readonly what: string;
  readonly isNeeded: (database: Database) => boolean;
  /** The space that the step's rows usually take, on the data's disk and in the temporary directory together. */
  readonly neededBytes: (database: Database) => number;
  readonly run: (database: Database) => void;
}

const STEPS: readonly Step[] = [
  {
    what: 'rewriting the file, so that it shrinks after deletes',
    isNeeded: (database) => database.pragma('auto_vacuum', { simple: true }) === 0,
    // SQLite writes the rows twice: to a temporary file, and to its WAL.
    neededBytes: (database) => 2 * tableBytesOf(database),
    run: rewriteWithAutoVacuum,
  },
  {
    what: 'adding a checksum to each row',
    isNeeded: (database) => formatOf(database) < TABLE_FORMAT,
    neededBytes: (database) => Math.ceil((1 + 2 * GROWTH_SHARE) * tableBytesOf(database)),
    run: (database) => database.transaction(completeSchema).immediate(database),
  },
];

export function formatOf(database: Database): number {
  return database.pragma('user_version', { simple: true }) as number;
}

/** Returns the SQL of the objects that a file of this one's format must have, by name. */
export function schemaOfFormat(database: Database): Map<string, string> {
  const format = formatOf(database);
  const schema = new Map<string, string>(
    Object.entries(SCHEMA).filter(([name]) => format >= (FIRST_FORMAT[name] ?? 1)),
  );
  if (format < 2 || format >= 14) return schema;
  if (format < 13 || hasObject(database, DEADLINE_INDEX_NAME)) {
    schema.set(DEADLINE_INDEX_NAME, DEADLINE_INDEX);
  } else schema.set(BUCKET_INDEX_NAME, BUCKET_INDEX);
  return schema;
}

/**
 * Brings a file that has passed `assertSchema` to the current format.
 * @param onStep is told what the migration does next. It is not called if the file has the current format.
 * @throws DiskFullError with the bytes that the migration needs.
 */
export function migrateTable(database: Database, onStep: (what: string) => void): void {
  // A crash of release 0.32 or earlier may have left this copy.
  rmSync(`${database.name}-next`, { force: true });
  const steps = STEPS.filter((step) => step.isNeeded(database));
  if (steps.length === 0) return;
  const tableBytes = tableBytesOf(database);
  const stepBytes = Math.max(...steps.map((step) => step.neededBytes(database)));
  // A killed node's pages may be only in the WAL, and need room in the database file too.
  const growthBytes = bytesLacking(database.name, tableBytes);
  const neededBytes = stepBytes + growthBytes + Math.ceil(OVERHEAD_SHARE * tableBytes) + SPARE_BYTES;
  const freeBytes = freeBytesBeside(database.name);
  if (freeBytes < neededBytes) throw noRoom(neededBytes, `the data's disk has ${freeBytes}`);
  // The temporary directory may be small, or count as memory.
  database.pragma('temp_store = MEMORY');
  try {
    for (const [index, step] of steps.entries()) {
      onStep(`${step.what} (step ${index + 1} of ${steps.length}, about ${tableBytes} bytes to write)`);
      step.run(database);
    }
  } catch (error) {
    const code = sqliteCodeOf(error, database.name);
    if (!isDiskFull(error) && !/^SQLITE_(FULL|CANTOPEN|IOERR_GETTEMPPATH)/.test(code)) throw error;
    const places = "the data's disk or the temporary directory (TMPDIR)";
    const bytesMax = neededBytes + Math.ceil(2 * (GROWTH_SHARE_MAX - GROWTH_SHARE) * tableBytes);
    throw noRoom(bytesMax, `${places} did not take them (${messageOf(error)})`);
  }
  onStep("copying SQLite's WAL into the table");
  try {
    database.pragma('wal_checkpoint(TRUNCATE)');
  } catch (error) {
    // The migration has committed. The node starts as after a kill on a full disk.
    if (sqliteCodeOf(error, database.name) !== 'SQLITE_FULL') throw error;
  }
}

function rewriteWithAutoVacuum(database: Database): void {
  database.pragma('auto_vacuum = FULL');
  // The copy of the table may not fit into memory.
  database.pragma('temp_store = FILE');
  database.exec('VACUUM');
  database.pragma('temp_store = MEMORY');
  // The next step needs the WAL's space.
  database.pragma('wal_checkpoint(TRUNCATE)');
}

function completeSchema(database: Database): void {
  for (const name of [DEADLINE_INDEX_NAME, BUCKET_INDEX_NAME]) {
    if (!hasObject(database, name)) continue;
    // The growing rows may not take all pages of the old index. The writer releases the rest later, a few at a time.
    database.pragma('auto_vacuum = INCREMENTAL');
    database.exec(`DROP INDEX ${name}`);
  }
  for (const [name, sql] of Object.entries(SCHEMA)) {
    if (!hasObject(database, name)) database.exec(sql);
  }
  storeEpochsChecksum(database);
  migrateRows(database);
  // There is no way back after the commit, so the checkpoint must have room too.
  const tableBytes = tableBytesOf(database);
  const leftBytes = bytesLacking(database.name, tableBytes) + Math.min(CACHE_BYTES, tableBytes);
  if (freeBytesBeside(database.name) < leftBytes) {
    throw new DiskFullError(`the table grows to ${tableBytes} bytes`);
  }
  database.pragma(`user_version = ${TABLE_FORMAT}`);
}

/**
 * Adds the checksums and the expiry blocks, in one pass. A row that no release can have written gets no checksum, and
 * so counts as damaged: one with a column of the wrong type, or with text that is not UTF-8.
 */
function migrateRows(database: Database): void {
  const blocks = new ExpiryBlocks(database);
  const deadlines: number[] = [];
  const suspectRowIds: number[] = [];
  database.function(
    'checksum',
    (rowId: number, key: string, value: Value, lsn: number, expiresAtMs: number | null) => {
      if (expiresAtMs !== null) deadlines.push(expiresAtMs, rowId);
      // Invalid bytes arrive as replacement characters.
      const isSuspect = key.includes('\ufffd') || (typeof value === 'string' && value.includes('\ufffd'));
      if (isSuspect) suspectRowIds.push(rowId);
      return checksumOfRow({ key, value, lsn, expiresAtMs });
    },
  );
  database.function('is_utf8', (bytes: Buffer) => Number(isUtf8(bytes)));
  const update = database.prepare(
    `UPDATE kv SET digest =
      checksum(rowid, key, CASE WHEN digest IS NULL THEN value ELSE CAST(value AS BLOB) END, lsn, expires_at_ms)
    WHERE rowid > ? AND rowid <= ? AND typeof(key) = 'text' AND typeof(value) = 'text'
      AND typeof(lsn) = 'integer' AND typeof(expires_at_ms) IN ('integer', 'null')`,
  );
  const revoke = database.prepare(
    `UPDATE kv SET digest = NULL
    WHERE rowid = ? AND NOT (is_utf8(CAST(key AS BLOB)) AND (digest & 1 OR is_utf8(CAST(value AS BLOB))))`,
  );
  for (const slice of slicesOf(database)) {
    update.run(slice);
    for (const rowId of suspectRowIds.splice(0)) revoke.run(rowId);
    blocks.lower(deadlines.splice(0));
  }
}

function* slicesOf(database: Database): Generator<[afterRowId: number, throughRowId: number], void> {
  const measure = database
    .prepare<[number, number], [throughRowId: number | null, bytes: number]>(
      `SELECT max(id), total(bytes)
      FROM (SELECT rowid AS id, ${BYTES_FIELD} AS bytes FROM kv WHERE rowid > ? ORDER BY rowid LIMIT ?)`,
    )
    .raw();
  for (let afterRowId = -Infinity, rowCount = SLICE_ROWS_MAX; ;) {
    const [throughRowId, bytes] = measure.get(afterRowId, rowCount)!;
    if (throughRowId === null) return;
    if (bytes > SLICE_BYTES_MAX && rowCount > 1) {
      rowCount /= 2;
      continue;
    }
    yield [afterRowId, throughRowId];
    afterRowId = throughRowId;
    rowCount = Math.min(2 * rowCount, SLICE_ROWS_MAX);
  }
}

function noRoom(neededBytes: number, shortage: string): DiskFullError {
  return new DiskFullError(
    `the migration of the table to format ${TABLE_FORMAT} needs ${neededBytes} free bytes, but ${shortage}: ` +
      'make room and start again, or go back to the previous release, which can still open the table',
  );
}
