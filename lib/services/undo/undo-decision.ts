/** Decides what an undo does with one key. The function is pure. */
import type { DataOperation } from '../../protocol/operation.ts';
import type { StoredRow } from '../../protocol/row.ts';
import type { UndoOutcome } from '../../protocol/undo-document.ts';
import { isSameValue } from '../../protocol/value.ts';
import { isLock } from './spared-locks.ts';

export interface KeyFacts {
  readonly key: string;
  /** The key's row at the moment that the undo goes back to, or null if it had none. */
  readonly old: StoredRow | null;
  /** The key's row now, or null if the key is missing or has expired. */
  readonly current: StoredRow | null;
  /** True if the key's row is damaged. `current` is then null. */
  readonly isDamaged?: boolean;
  /** True if a client has written the key after the last write that is taken back. */
  readonly isWrittenLater: boolean;
  /** True if the key is missing because the primary has evicted it. */
  readonly isEvicted?: boolean;
  /** True if the key has to stay as it is, should it be a lock. */
  readonly sparesLocks: boolean;
}

/** A report counts a `lock` among the keys that are `kept`. */
export type KeyOutcome = UndoOutcome | 'lock';

export interface UndoDecision {
  readonly outcome: KeyOutcome;
  /** Absent if the key stays as it is. */
  readonly operation?: DataOperation;
}

export function decideUndo(
  { key, old, current, isDamaged = false, isWrittenLater, isEvicted, sparesLocks }: KeyFacts,
  nowMs: number,
): UndoDecision {
  const wanted = unlessExpired(old, nowMs);
  // This check comes before that of later writes. So a repeated undo counts the keys that the first attempt
  // has written as unchanged.
  if (
    !isDamaged &&
    isSameValue(wanted?.value, current?.value) &&
    wanted?.expiresAtMs === current?.expiresAtMs
  ) {
    return { outcome: wanted === old ? 'unchanged' : 'expired' };
  }
  if (sparesLocks && (isLock(key, current) || isLock(key, wanted))) return { outcome: 'lock' };
  if (isWrittenLater) return { outcome: 'kept' };
  if (isEvicted === true) return { outcome: 'expired' };
  if (wanted === null) return { outcome: 'deleted', operation: { kind: 'delete', key } };
  const { value, expiresAtMs } = wanted;
  return {
    outcome: current === null ? 'restored' : 'reverted',
    operation: { kind: 'put', key, value, ...(expiresAtMs !== null && { expiresAtMs }) },
  };
}

export function unlessExpired(row: StoredRow | null, nowMs: number): StoredRow | null {
  return row !== null && row.expiresAtMs !== null && row.expiresAtMs <= nowMs ? null : row;
}
