/**
 * A lock says which program is at work now, so an undo leaves it alone. Deleting or rewriting a held
 * lock lets a second program take it, and bringing one back blocks all programs for a holder that is gone.
 */
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { LOCK_PREFIX } from '../../protocol/lock-prefix.ts';
import type { StoredRow } from '../../protocol/row.ts';

/** Returns false if the user has named locks, by a range that holds no other keys. */
export function sparesLocks(range: KeyRange): boolean {
  const asked = boundsOf(range);
  const locks = boundsOf({ prefix: LOCK_PREFIX });
  return Buffer.compare(asked.low, locks.low) < 0 || Buffer.compare(asked.high, locks.high) > 0;
}

export function isLock(key: string, row: StoredRow | null): boolean {
  return row !== null && row.expiresAtMs !== null && key.startsWith(LOCK_PREFIX);
}
