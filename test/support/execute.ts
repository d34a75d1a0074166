/** Wraps `execute` of a node and of the group commit in promises. */
import type { IdempotentRequest } from '../../lib/protocol/idempotency-record.ts';
import type { EncodedPuts } from '../../lib/protocol/operation-codec.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import type {
  Commit,
  CommitCondition,
  CommitOutcome,
  ConditionalOperation,
} from '../../lib/write/commit-request.ts';
import type { GroupCommit } from '../../lib/write/group-commit.ts';
import type { WriteCondition, WriteDurability, WriteResult } from '../../lib/services/write-api.ts';
import type { WriteService } from '../../lib/services/write-service.ts';

type CommitOptions = Pick<Commit, 'awaitsSync' | 'request' | 'quota' | 'origin' | 'ownLocks'>;

export function executeSingle(
  writes: WriteService,
  operation: RequestedOperation,
  condition: WriteCondition,
  durability: WriteDurability = {},
  request?: IdempotentRequest,
): Promise<WriteResult> {
  return new Promise((onResult, onFailed) =>
    writes.execute({ kind: 'single', operation, condition, durability, request, onResult, onFailed }),
  );
}

export function commitSingle(
  queue: Pick<GroupCommit, 'execute'>,
  operation: RequestedOperation,
  condition?: CommitCondition,
  options: Partial<CommitOptions> = {},
): Promise<CommitOutcome> {
  return new Promise((onResult, onFailed) =>
    queue.execute({
      kind: 'operations',
      operations: [{ operation, condition }],
      isBatch: false,
      awaitsSync: true,
      ...options,
      onResult,
      onFailed,
    }),
  );
}

export function commitBatch(
  queue: Pick<GroupCommit, 'execute'>,
  operations: readonly ConditionalOperation[],
  options: Partial<CommitOptions> = {},
): Promise<CommitOutcome> {
  return new Promise((onResult, onFailed) =>
    queue.execute({
      kind: 'operations',
      operations,
      isBatch: true,
      awaitsSync: true,
      ...options,
      onResult,
      onFailed,
    }),
  );
}

export function commitPlainBatch(
  queue: Pick<GroupCommit, 'execute'>,
  puts: EncodedPuts,
  options: Partial<CommitOptions> = {},
): Promise<CommitOutcome> {
  return new Promise((onResult, onFailed) =>
    queue.execute({ kind: 'puts', puts, isBatch: true, awaitsSync: true, ...options, onResult, onFailed }),
  );
}
