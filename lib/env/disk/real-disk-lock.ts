/**
 * A file lock that is released when its process ends, even by a crash.
 *
 * Node.js has no flock, so this class uses SQLite. It keeps an exclusive transaction open on an empty
 * database, which makes SQLite hold a POSIX lock on the file.
 *
 * Nothing else in this process may open the file, not even for reading. The system drops a POSIX lock when
 * the process closes *any* descriptor of the file.
 */
import Database from 'better-sqlite3';
import { open, stat } from 'node:fs/promises';
import { messageOf, ShiplogError } from '../../base/errors.ts';
import type { DiskLock } from './disk.ts';
import { fileMarkOf } from './file-mark.ts';
import { describeSystemError, isMissing } from '../system-error.ts';

const PIN_INTERVAL_MS = 24 * 3_600_000;

export class RealDiskLock implements DiskLock {
  readonly #database: Database.Database;
  readonly #pin: NodeJS.Timeout;
  /** No other file can have this id while the locked file is open. */
  readonly #fileId: string;
  readonly fileMark: string;

  private constructor(database: Database.Database, { fileId, fileMark }: FileNames) {
    this.#database = database;
    this.#fileId = fileId;
    this.fileMark = fileMark;
    // This timer only keeps the database from being garbage-collected, which would release the lock. Node.js
    // keeps the callback alive even after `unref`.
    this.#pin = setInterval(() => this.#database, PIN_INTERVAL_MS).unref();
  }

  /**
   * Creates the file if it is missing.
   * @throws ShiplogError `data-directory-in-use` if this or another process already holds the lock.
   */
  static async take(path: string): Promise<RealDiskLock> {
    await makeFile(path);
    let database: Database.Database | undefined;
    try {
      database = new Database(path, { fileMustExist: true, timeout: 0 });
      // The database is never written, so keep the journal in memory and leave no journal file behind.
      database.pragma('journal_mode = MEMORY');
      database.pragma('locking_mode = EXCLUSIVE');
      database.exec('BEGIN EXCLUSIVE');
      return new RealDiskLock(database, await namesOf(path));
    } catch (error) {
      database?.close();
      throw describeLockError(error, path);
    }
  }

  async isInPlace(): Promise<boolean> {
    const path = this.#database.name;
    try {
      return (await namesOf(path)).fileId === this.#fileId;
    } catch (error) {
      if (isMissing(error)) return false;
      throw describeSystemError(error as Error, 'look at', path);
    }
  }

  /** Releases the lock, but does not delete the file: another process may already have locked it again. */
  async release(): Promise<void> {
    clearInterval(this.#pin);
    this.#database.close();
  }
}

/** Creates the lock file with mode 0600. SQLite would create it readable for other users. */
async function makeFile(path: string): Promise<void> {
  try {
    // `wx` never opens an existing file. Closing that would drop this process's lock on it.
    await (await open(path, 'wx', 0o600)).close();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') {
      throw describeSystemError(error as Error, 'make the lock file', path);
    }
  }
}

interface FileNames {
  /** The lock file's device and inode numbers. The device number may change at a reboot. */
  readonly fileId: string;
  readonly fileMark: string;
}

/** Returns the lock file's identifiers. Never open the file here: closing it would drop the lock. */
async function namesOf(path: string): Promise<FileNames> {
  const stats = await stat(path, { bigint: true });
  // `fileMark` lets a node detect that its data directory is a copy.
  return { fileId: `${stats.dev}-${stats.ino}`, fileMark: fileMarkOf(stats) };
}

function describeLockError(error: unknown, path: string): Error {
  const code = error instanceof Database.SqliteError ? error.code : '';
  if (code.startsWith('SQLITE_BUSY') || code.startsWith('SQLITE_LOCKED')) {
    return new ShiplogError(
      'data-directory-in-use',
      `another process holds ${path}; stop it (fuser -v ${path} names it), ` +
        'or give this node another data directory',
      { cause: error },
    );
  }
  if (code === 'SQLITE_NOTADB' || code.startsWith('SQLITE_CORRUPT')) {
    return new ShiplogError(
      'data-directory-invalid',
      `${path} is not a lock file of this program; if no node runs on this directory, ` +
        'remove it and start again',
      { cause: error },
    );
  }
  if (code.startsWith('SQLITE_IOERR')) {
    return new Error(`can not lock ${path}: ${messageOf(error)} (${code})`, { cause: error });
  }
  return new Error(
    `can not lock ${path}: ${messageOf(error)}; let the user of this process read and write it, ` +
      'or name another place',
    { cause: error },
  );
}
