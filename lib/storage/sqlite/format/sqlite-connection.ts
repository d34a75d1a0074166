/**
 * Opens the connections to a database in use, because most SQLite settings must be repeated for each one.
 *
 * No other code in this process may open the database files, not even to read or copy them. Closing *any*
 * descriptor of a file drops all of the process's POSIX locks on that file, including SQLite's. The one
 * exception is `early-flush.ts`, which keeps its descriptor open until the store has closed.
 *
 * No connection maps the table into memory. A bad sector would then kill the process, instead of failing a read.
 */
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { ShiplogError } from '../../../base/errors.ts';
import { assertSchema } from './schema-check.ts';
import { migrateTable } from './table-migration.ts';

const PASSING_CACHE_KIB = 1_000;

/**
 * In WAL mode, a long wait for a lock occurs only while another connection closes or recovers the database.
 */
const BUSY_TIMEOUT_MS = 5_000;

export function openReader(path: string): Database {
  return open(path, { readonly: true });
}

/**
 * Use this for a copy or a check, which reads each page only once. A small page cache fits in the CPU cache,
 * so that takes a fifth less time than with the usual 16 MB.
 */
export function keepFewPages(database: Database): void {
  database.pragma(`cache_size = -${PASSING_CACHE_KIB}`);
}

/**
 * Opens a connection for the writer thread or the checkpointer thread, and migrates a table of an older format.
 * @param onMigrationStep see `migrateTable`.
 */
export function openWriter(path: string, onMigrationStep: (what: string) => void = () => {}): Database {
  const database = open(path, { readonly: false });
  const mode = database.pragma('journal_mode = WAL', { simple: true });
  if (mode !== 'wal') {
    throw new ShiplogError('store-failed', `${path} stays in journal mode ${String(mode)}, expected wal`);
  }
  // With NORMAL, a SQLite commit does not sync. That is safe: after a power cut, the lost commits are
  // replayed from Shiplog's log.
  //
  // Do not use OFF. It would also skip three syncs that prevent corruption:
  // - SQLite syncs the WAL's header when the WAL restarts, so that old frames can't come back.
  // - It syncs the WAL before a checkpoint copies the WAL's pages.
  // - It syncs the database file before the WAL restarts.
  database.pragma('synchronous = NORMAL');
  // An automatic checkpoint would stall the commit that triggers it. `Checkpointer` schedules them all.
  database.pragma('wal_autocheckpoint = 0');
  try {
    migrateTable(database, onMigrationStep);
  } catch (error) {
    database.close();
    throw error;
  }
  // Keep statement journals in memory. A journal file would need a spare file descriptor. It would also go to
  // /var/tmp, which may be on a different disk that is full.
  database.pragma('temp_store = MEMORY');
  return database;
}

/**
 * Runs the checkpoint that closing a writer's connection would run, because SQLite hides a failed sync there.
 * Other errors are ignored: SQLite then keeps its WAL, and a table has to close even if it is full or damaged.
 */
export function checkpointBeforeClose(database: Database): void {
  try {
    database.pragma('wal_checkpoint(PASSIVE)');
  } catch (error) {
    if (error instanceof SqliteDatabase.SqliteError && error.code === 'SQLITE_IOERR_FSYNC') throw error;
  }
}

/** Opens a file of unknown content, such as a downloaded snapshot. The caller must check the schema. */
export function openUnchecked(path: string, options: { readonly readonly: boolean }): Database {
  const database = new SqliteDatabase(path, {
    readonly: options.readonly,
    fileMustExist: true,
    timeout: BUSY_TIMEOUT_MS,
  });
  try {
    // The file may come from anywhere, so do not let its schema call functions that have side effects.
    database.pragma('trusted_schema = OFF');
    flushDriveOnSync(database);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Makes SQLite sync with F_FULLFSYNC on macOS, where a plain fsync leaves the data in the drive's cache. Other
 * systems ignore these settings.
 */
export function flushDriveOnSync(database: Database): void {
  database.pragma('fullfsync = ON');
  database.pragma('checkpoint_fullfsync = ON');
}

function open(path: string, options: { readonly readonly: boolean }): Database {
  const database = openUnchecked(path, options);
  try {
    assertSchema(database, path);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}
