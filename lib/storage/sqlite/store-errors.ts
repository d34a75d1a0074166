/** Turns the errors of SQLite and of the store's threads into those of the interface `Store`. */
import { DiskFullError, ShiplogError, isDiskFull, isShiplogError, messageOf } from '../../base/errors.ts';
import { DAMAGE_REMEDY } from '../damage-remedy.ts';
import { FOREIGN_LOCK_REMEDY } from '../table/foreign-lock.ts';
import { DamagedTableError, isDamage } from '../table/check/table-damage.ts';
import { errorOf } from './store-thread.ts';

/** A page that is corrupt, or that the disk can't read. A failed write or sync is no damage: it stops the node. */
const BAD_PAGE_CODES = /SQLITE_(CORRUPT|NOTADB|IOERR_(READ|SHORT_READ|CORRUPTFS))/;
/** The writer looks each key up before it inserts it, so only a damaged index or row can break a constraint. */
const CONSTRAINT_CODES = /SQLITE_CONSTRAINT_(PRIMARYKEY|UNIQUE|NOTNULL|DATATYPE)/;
/** A statement that meets EIO fails with SQLITE_CORRUPT, so the code does not tell the two causes apart. */
const BAD_PAGE_CAUSES = "a page is corrupt, or the disk can't read it (see the kernel's log)";

/** Returns a DamagedRowError or a DamagedTableError, if the error of an open table tells of damage. */
export function damageIn(error: unknown, what: string): Error | undefined {
  if (isDamage(error)) return error as Error;
  const { code } = error as { readonly code?: unknown };
  const message = isShiplogError(error) ? error.message : `${messageOf(error)} (${String(code)})`;
  if (BAD_PAGE_CODES.test(message)) return new DamagedTableError(`${what}: ${message}: ${BAD_PAGE_CAUSES}`);
  return CONSTRAINT_CODES.test(message) ? new DamagedTableError(`${what}: ${message}`) : undefined;
}

/** Only the writer thread takes the write lock, so a lock that it waits for in vain is another process's. */
export function isLocked(error: unknown): boolean {
  return messageOf(error).includes('SQLITE_BUSY');
}

/** A lock or an I/O error may pass, so neither is a reason to discard the data. */
export function adviceAtOpen(error: ShiplogError): string {
  if (isLocked(error)) return `another process has locked the file: ${FOREIGN_LOCK_REMEDY}`;
  if (error.message.includes('SQLITE_IOERR')) return 'look at the disk before you start this node again';
  return DAMAGE_REMEDY;
}

/**
 * Wraps an error with the file's name and, for corruption, the remedy. Most of these errors stop the node, so
 * an operator will read the message.
 */
export function storeError(
  error: unknown,
  what: string,
  code = (error as { readonly code?: unknown }).code,
): Error {
  if (isDiskFull(error)) return new DiskFullError(`${what}: ${error.message}`, { cause: error });
  const known = isShiplogError(error)
    ? error
    : errorOf(typeof code === 'string' ? code : 'unknown', messageOf(error), error);
  if (!isShiplogError(known, 'store-failed')) return known;
  const remedy = /SQLITE_(CORRUPT|NOTADB)/.test(known.message) ? `; ${DAMAGE_REMEDY}` : '';
  return new ShiplogError('store-failed', `${what}: ${known.message}${remedy}`, { cause: error });
}
