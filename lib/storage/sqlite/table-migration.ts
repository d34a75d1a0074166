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
 *   14       a checksum in the column `digest`, which had only a 1 for a binary value
 *
 * A file of any format lacks auto-vacuum if release 0.5 or earlier created it.
 *
 * Each step is one transaction, and the format changes in the last. So after a kill or on a full disk, the release
 * that wrote the file still opens it, and the next migration goes on with the unfinished step.
 */
import type { Database } from 'better-sqlite3';
import { rmSync } from 'node:fs';
import { DiskFullError, messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { bytesLacking, freeBytesBeside } from '../../env/disk/free-bytes.ts';
import type { Value } from '../../protocol/value.ts';
import { checksumOfRow } from './row-checksum.ts';
import { VALUE_FIELD } from './row-columns.ts';
import { SCHEMA, TABLE_FORMAT, hasObject, tableBytesOf } from './schema.ts';
import { sqliteCodeOf } from './sqlite-code.ts';

export const DEADLINE_INDEX_NAME = 'kv_by_deadline';
const DEADLINE_INDEX = `CREATE INDEX ${DEADLINE_INDEX_NAME} ON kv(expires_at_ms, key) WHERE expires_at_ms IS NOT NULL`;

/** The first format of each object that format 1 lacks. */
const FIRST_FORMAT: Readonly<Record<string, number>> = {
  kv_by_expiry_bucket: 2,
  answers: 3,
  renewed: 7,
  renewed_by_id: 7,
  renewed_by_lsn: 7,
};

/** An entry of the new index has at most 32 bytes. It goes to the sort's file, the WAL and the database file. */
const BYTES_PER_EXPIRING_ROW = 3 * 32;
/** SQLite also rewrites its lists of free pages and its pointer maps, and each page in the WAL has a header. */
const OVERHEAD_SHARE = 0.01;
const SPARE_BYTES = MIB;

interface Step {
  readonly what: string;
  readonly isNeeded: (database: Database) => boolean;
  /** The most space that the step's rows take, on the data's disk and in the temporary directory together. */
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
    what: 'adding checksums, and indexing the expiry times',
    isNeeded: (database) => formatOf(database) < TABLE_FORMAT,
    neededBytes: (database) => tableBytesOf(database) + BYTES_PER_EXPIRING_ROW * countExpiringRows(database),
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
  const hasOldIndex = format < 13 || hasObject(database, DEADLINE_INDEX_NAME);
  if (hasOldIndex && schema.delete('kv_by_expiry_bucket')) schema.set(DEADLINE_INDEX_NAME, DEADLINE_INDEX);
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
  onStep('measuring the space that it needs');
  const tableBytes = tableBytesOf(database);
  const stepBytes = Math.max(...steps.map((step) => step.neededBytes(database)));
  // A killed node's pages may be only in the WAL, and need room in the database file too.
  const growthBytes = bytesLacking(database.name, tableBytes);
  const neededBytes = stepBytes + growthBytes + Math.ceil(OVERHEAD_SHARE * tableBytes) + SPARE_BYTES;
  const freeBytes = freeBytesBeside(database.name);
  if (freeBytes < neededBytes) throw noRoom(neededBytes, `the data's disk has ${freeBytes}`);
  // A sort or a copy of the table may not fit into memory.
  database.pragma('temp_store = FILE');
  try {
    for (const [index, step] of steps.entries()) {
      onStep(`${step.what} (step ${index + 1} of ${steps.length})`);
      step.run(database);
    }
  } catch (error) {
    if (!/^SQLITE_(FULL|CANTOPEN|IOERR_GETTEMPPATH)/.test(sqliteCodeOf(error, database.name))) throw error;
    const places = "the data's disk or the temporary directory (TMPDIR)";
    throw noRoom(neededBytes, `${places} did not take them (${messageOf(error)})`);
  }
}

function rewriteWithAutoVacuum(database: Database): void {
  database.pragma('auto_vacuum = FULL');
  database.exec('VACUUM');
  // The next step needs the WAL's space.
  database.pragma('wal_checkpoint(TRUNCATE)');
}

function countExpiringRows(database: Database): number {
  if (!hasObject(database, DEADLINE_INDEX_NAME)) return 0;
  const sql = `SELECT count(*) FROM kv INDEXED BY ${DEADLINE_INDEX_NAME} WHERE expires_at_ms IS NOT NULL`;
  return database.prepare<[], number>(sql).pluck().get()!;
}

function completeSchema(database: Database): void {
  if (hasObject(database, DEADLINE_INDEX_NAME)) {
    // The old index frees more pages than the new one takes. The writer releases those later, a few at a time.
    database.pragma('auto_vacuum = INCREMENTAL');
    database.exec(`DROP INDEX ${DEADLINE_INDEX_NAME}`);
  }
  addChecksums(database);
  for (const [name, sql] of Object.entries(SCHEMA)) {
    if (!hasObject(database, name)) database.exec(sql);
  }
  database.pragma(`user_version = ${TABLE_FORMAT}`);
}

function addChecksums(database: Database): void {
  database.function('checksum', (key: string, value: Value, lsn: number, expiresAtMs: number | null) =>
    checksumOfRow({ key, value, lsn, expiresAtMs }),
  );
  database.exec(`UPDATE OR FAIL kv SET digest = checksum(key, ${VALUE_FIELD}, lsn, expires_at_ms)`);
}

function noRoom(neededBytes: number, shortage: string): DiskFullError {
  return new DiskFullError(
    `the migration of the table to format ${TABLE_FORMAT} needs ${neededBytes} free bytes, but ${shortage}: ` +
      'make room and start again, or go back to the previous release, which can still open the table',
  );
}
