/**
 * Writes keys that the caller has looked up, for expiry, eviction, a range delete or an undo. Each key that a
 * client has written since then is skipped, and the others are still written.
 */
import { assert } from '../base/errors.ts';
import { type DataOperation, isExpiry } from '../protocol/operation.ts';
import type { Commit, CommitOutcome, Guard } from './commit-request.ts';
import type { GroupCommit } from './group-commit.ts';

export interface GuardedCommit extends Pick<Commit, 'reachedQuota' | 'walkedTree'> {
  /** The operations, each on a different key. */
  readonly operations: readonly DataOperation[];
  /**
   * Returns whether a key should still be written, given the writes that reads can see. The write queue calls
   * this function right before it adds the operation to the log.
   * @param hasUnsyncedWrite tells whether any key has an earlier write that reads can't see yet.
   */
  readonly shouldWrite: (key: string, hasUnsyncedWrite: (key: string) => boolean) => boolean;
}

export interface GuardedOutcome {
  /** The operations that were not skipped. Their LSNs are consecutive. */
  readonly written: readonly DataOperation[];
  /** This is the LSN of the last operation, or null if all were skipped. */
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
 * Returns true if the operation must be skipped because of an earlier, unsynced write of its key. A put is
 * not skipped after the removal of an expired key, because no client asked for that removal.
 */
function yieldsTo(operation: DataOperation, earlier: DataOperation | undefined): boolean {
  return earlier !== undefined && !(operation.kind === 'put' && isExpiry(earlier));
}
