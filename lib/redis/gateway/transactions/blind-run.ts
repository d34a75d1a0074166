/** Sends *blind* writes, which need no read, as the store's own operations. */
import { LIMITS } from '../../../base/limits.ts';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import { OK } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Message } from '../../evaluator/stored/channel-layout.ts';
import { blindOperation, blindReply } from '../store/batch-operations.ts';
import type { Operation } from '../store/cluster.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import { pauseIn, workOf } from './large-work.ts';
import { type PendingTransaction, mayFill, roleOf, sendFor } from './pending-transaction.ts';
import { type RunOutcome, failureOf } from './run-outcome.ts';

export async function runBlindly(
  transactions: readonly PendingTransaction[],
  { cluster, clock }: GroupDependencies,
  options: CallOptions,
): Promise<RunOutcome> {
  try {
    // Use plain loops, which are several times faster than `Array.flat`, because every SET runs this code.
    const operations: Operation[] = [];
    const messages: Message[] = [];
    for (const { blindWrites, database } of transactions) {
      for (const own of blindWrites!) {
        for (const write of own) {
          if (write.kind !== 'publish') operations.push(blindOperation(database.layout, write));
          else messages.push({ channel: write.key, payload: write.value, isSharded: write.isSharded });
        }
      }
    }
    for (const operation of cluster.channels.operationsOf(messages)) operations.push(operation);
    const first = operations[0]!;
    // Only a batch can carry a role, so even a single SET of a declared worker is sent as one. The other
    // roles matter only for enqueuing jobs, which blind writes never do.
    const role = roleOf(transactions) === 'declared' ? 'declared' : undefined;
    const maySendAlone = operations.length === 1 && role === undefined;
    // An oversized value goes in a batch, for a clear error. A node would reject a single SET in
    // mid-upload, which can look like a lost connection.
    if (maySendAlone && 'set' in first && first.value.length <= LIMITS.valueBytesMax) {
      await sendFor(transactions, () => cluster.set(first.set, first.value, first.ttl, options));
      transactions[0]!.result.resolve([OK]);
      return 'done';
    }
    const { results } = await sendFor(transactions, () =>
      cluster.write(operations, options, { mayFill: mayFill(transactions), role }),
    );
    let end = 0;
    for (const pending of transactions) {
      const replies = pending.blindWrites!.map((own) => {
        if (own[0]!.kind === 'publish') return 0;
        end += own.length;
        return blindReply(own, results.slice(end - own.length, end));
      });
      pending.result.resolve(replies);
    }
    return 'done';
  } catch (error) {
    if (transactions.length > 1 || !maySucceedOnView(transactions[0]!, error)) return failureOf(error);
    await pauseIn(clock, workOf(transactions));
    return 'declined';
  }
}

/**
 * Returns whether a failed blind write should be retried through the evaluator, which:
 * - gives Redis's exact error for an invalid increment;
 * - lets a counter reach -2^63, unlike the store's own counters;
 * - merges writes to the same key, so that an oversized transaction may fit.
 */
function maySucceedOnView({ transaction }: PendingTransaction, error: unknown): boolean {
  if (error instanceof SplitAndRetry) return transaction.isDivisible !== true;
  return isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range');
}
