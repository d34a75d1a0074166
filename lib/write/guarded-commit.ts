/**
 * Commits the writes of expiry, eviction, range deletes and undo, which read keys first and write them later.
 * A key that a client has written in between is skipped.
 */
import { assert } from '../base/errors.ts';
import { type DataOperation, isExpiry } from '../protocol/operation.ts';
import type { Commit, CommitOutcome, Guard } from './commit-request.ts';
import type { GroupCommit } from './group-commit.ts';

export interface GuardedCommit extends Pick<Commit, 'quota' | 'walkedTree'> {
  /** The operations, each on a different key. */
  readonly operations: readonly DataOperation[];
  /** The operations are logged with this id. See protocol/change-id.ts. */
  readonly changeId?: string;
  /**
   * Checks the key once more, just before its operation is logged.
   * @param hasUnsyncedWrite tells of the group's earlier writes, which a read would miss.
   */
  readonly shouldWrite: (key: string, hasUnsyncedWrite: (key: string) => boolean) => boolean;
}

export interface GuardedOutcome {
  /** The operations that were not skipped. They have consecutive LSNs. */
  readonly written: readonly DataOperation[];
  /** The LSN of the last operation in `written`, or null if `written` is empty. */
  readonly endLsn: number | null;
}

export async function commitGuarded(
  queue: Pick<GroupCommit, 'execute'>,
  { operations, changeId, shouldWrite, quota, walkedTree }: GuardedCommit,
): Promise<GuardedOutcome> {
  const guard: Guard = (operation, unsyncedWriteOf) =>
    !yieldsTo(operation, unsyncedWriteOf(operation.key)) &&
    shouldWrite(operation.key, (key) => unsyncedWriteOf(key) !== undefined);
  const result = await new Promise<CommitOutcome>((onResult, onFailed) =>
    queue.execute({
      kind: 'operations',
      operations: operations.map((operation) => ({
        operation: changeId === undefined ? operation : { ...operation, requestId: changeId },
      })),
      guard,
      isBatch: false,
      awaitsSync: true,
      quota,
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
 * An operation yields to an unsynced write of its key, or eviction could delete what a client has just set. A
 * put may follow an expiry, because that overwrites no client's write.
 */
function yieldsTo(operation: DataOperation, earlier: DataOperation | undefined): boolean {
  return earlier !== undefined && !(operation.kind === 'put' && isExpiry(earlier));
}
