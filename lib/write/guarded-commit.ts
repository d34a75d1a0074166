/**
 * Commits the writes of expiry, eviction, range deletes and undo. These tasks first read keys, and delete or
 * overwrite them later. If a client has written one of the keys in between, that key is skipped, so that the
 * client's write survives. The other keys are still written.
 */
import { assert } from '../base/errors.ts';
import { type DataOperation, isExpiry } from '../protocol/operation.ts';
import type { Commit, CommitOutcome, Guard } from './commit-request.ts';
import type { GroupCommit } from './group-commit.ts';

export interface GuardedCommit extends Pick<Commit, 'reachedQuota' | 'walkedTree'> {
  /** The operations, each on a different key. */
  readonly operations: readonly DataOperation[];
  /**
   * Returns whether the key should still be written. The write queue calls this function right before it logs
   * the key's operation, so that the caller can check the key's current state once more.
   * @param hasUnsyncedWrite tells whether a given key has a write that is not on disk yet. Reads don't show
   *   such a write, so a check that only reads the store would miss it.
   */
  readonly shouldWrite: (key: string, hasUnsyncedWrite: (key: string) => boolean) => boolean;
}

export interface GuardedOutcome {
  /**
   * The operations that were written to the log, where they have consecutive LSNs. Skipped operations, such
   * as those for which `shouldWrite` returned false, are not included.
   */
  readonly written: readonly DataOperation[];
  /** The LSN of the last operation in `written`, or null if `written` is empty. */
  readonly endLsn: number | null;
}

export async function commitGuarded(
  queue: Pick<GroupCommit, 'execute'>,
  { operations, shouldWrite, reachedQuota, walkedTree }: GuardedCommit,
): Promise<GuardedOutcome> {
  const guard: Guard = (operation, unsyncedWriteOf) =>
    !yieldsTo(operation, unsyncedWriteOf(operation.key)) &&
    shouldWrite(operation.key, (key) => unsyncedWriteOf(key) !== undefined);
  const result = await new Promise<CommitOutcome>((onResult, onFailed) =>
    queue.execute({
      kind: 'operations',
      operations: operations.map((operation) => ({ operation })),
      guard,
      isBatch: false,
      awaitsSync: true,
      reachedQuota,
      walkedTree,
      onResult,
      onFailed,
    }),
  );
  assert(result.outcome === 'written', 'puts and deletes without conditions are not refused');
  const written = operations.filter((_, index) => result.lsns[index] !== null);
  return { written, endLsn: written.length > 0 ? result.endLsn : null };
}

/**
 * Returns true if `operation` must be skipped because it would overwrite `earlier`, a write to the same key
 * that is not on disk yet. Reads don't show such a write. So eviction, for example, could otherwise delete a
 * key that a client has just SET.
 *
 * The exception is a put that follows the removal of an expired key, because it overwrites no client's write.
 */
function yieldsTo(operation: DataOperation, earlier: DataOperation | undefined): boolean {
  return earlier !== undefined && !(operation.kind === 'put' && isExpiry(earlier));
}
