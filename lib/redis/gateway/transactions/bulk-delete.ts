/**
 * Runs a DEL of more keys than one batch takes, atomically and without reading them. It stages each delete on the
 * condition that the key exists. The primary locks the keys and names the missing ones, which gives the reply. If the
 * commit fails, the next attempt only checks those.
 */
import { type CallOptions, PreconditionFailed } from '../../../client/index.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { evaluate } from '../../evaluator/run/evaluate.ts';
import { deletePartsOf } from '../../evaluator/run/key-parts.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { BulkCommit } from './bulk-commit.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import type { PendingTransaction } from './pending-transaction.ts';
import { type RunOutcome, failureOf, tooManyConflicts } from './run-outcome.ts';

const NO_ROWS = { items: new Map(), nowMs: 0, isSnapshot: true };

export async function runBulkDelete(
  pending: PendingTransaction,
  dependencies: GroupDependencies,
  call: CallOptions,
  noteProgress: () => void,
): Promise<RunOutcome> {
  const missing = new Set<Bytes>();
  const onChanged = (keys: readonly Bytes[]): boolean => {
    const hasNewKey = keys.some((key) => missing.has(key));
    for (const key of keys) if (!missing.delete(key)) missing.add(key);
    return hasNewKey;
  };
  const commit = new BulkCommit({ pending, dependencies, call, noteProgress, onChanged });
  try {
    for (let attempt = 0; attempt < GATEWAY_LIMITS.lockedAttemptsMax; attempt += 1) {
      const existing = pending.keys.filter((key) => !missing.has(key));
      const bulk = {
        parts: deletePartsOf(existing, [...missing]),
        keyCount: pending.keys.length,
        onlyRemoves: true,
      };
      // The commit's condition fails if the primary has lost the locks.
      const isDone = await commit
        .commit(NO_ROWS, { ...evaluate([], NO_ROWS), bulk })
        .catch((error: unknown) => {
          if (!(error instanceof PreconditionFailed)) throw error;
        });
      if (isDone !== true) continue;
      pending.result.resolve([pending.keys.length - missing.size]);
      return 'done';
    }
    return tooManyConflicts(GATEWAY_LIMITS.lockedAttemptsMax);
  } catch (error) {
    return failureOf(error);
  } finally {
    commit.releaseLocks();
  }
}
