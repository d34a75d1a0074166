/** Describes the locks that another process, such as the sqlite3 shell, can hold on the table. */
import { ShiplogError } from '../../base/errors.ts';

export const FOREIGN_LOCKS = {
  read: 'another process keeps a read transaction open on its table, which blocks checkpoints and then writes',
  write: 'another process holds the write lock of its table',
} as const;

export type ForeignLock = keyof typeof FOREIGN_LOCKS;

export const FOREIGN_LOCK_REMEDY =
  'end that process, such as a sqlite3 shell; lsof +D on the data directory finds it';

/** @throws ShiplogError `overloaded` if there is a lock. */
export function refuseIfLocked(lock: ForeignLock | undefined): void {
  if (lock === undefined) return;
  throw new ShiplogError('overloaded', `this node is blocked: ${FOREIGN_LOCKS[lock]}`, {
    retryAfterS: 1,
  });
}
