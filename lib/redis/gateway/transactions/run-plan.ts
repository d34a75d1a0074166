/** Decides where transactions run. ../README.md describes each way. */
import { nameOf } from '../../evaluator/commands/command.ts';
import type { NearCache } from '../near-cache/near-cache.ts';
import type { ExpectedDeclines } from './expected-declines.ts';
import type { PendingTransaction } from './pending-transaction.ts';

/**
 * - `halves`: not together.
 * - `recorded`: in the gateway, because the primary would not report which versions a NOLOOP client has replaced.
 * - `blind`: as the store's own operations.
 * - `bulk-delete`: as staged deletes, for a DEL of more keys than one batch takes.
 * - `near-cache`: in the gateway, unless they would change a key.
 * - `primary`: the primary evaluates them.
 * - `optimistic`: in the gateway, which never declines.
 */
export type RunKind =
  | 'halves'
  | 'recorded'
  | 'blind'
  | 'bulk-delete'
  | 'near-cache'
  | 'primary'
  | 'optimistic';

export interface RunFacts {
  /** If it is set, a script may commit in several batches, which only the gateway does. */
  readonly scriptBatchKeys?: number | undefined;
  readonly expectedDeclines: Pick<ExpectedDeclines, 'expects'>;
  readonly cluster: { readonly nearCache: Pick<NearCache, 'wants'> | undefined };
}

/** @param declined the run that has just declined these transactions. */
export function planRun(
  transactions: readonly PendingTransaction[],
  facts: RunFacts,
  declined?: RunKind,
): RunKind {
  if (declined === 'primary') return 'optimistic';
  if (declined === 'near-cache') return 'primary';
  // A recorded transaction must run alone, so that all recorded writes are its own.
  if (transactions.some(({ recorder }) => recorder !== undefined)) {
    return transactions.length > 1 ? 'halves' : 'recorded';
  }
  if (transactions.some(({ mayWrite, exceedsBatch }) => mayWrite && exceedsBatch)) {
    if (transactions.length > 1) return 'halves';
    return isLoneDelete(transactions[0]!) ? 'bulk-delete' : 'optimistic';
  }
  if (declined !== 'blind' && transactions.every(({ blindWrites }) => blindWrites !== undefined)) {
    return 'blind';
  }
  if (!transactions[0]!.mayWrite || transactions.some((pending) => needsGateway(pending, facts))) {
    return 'optimistic';
  }
  if (transactions.every((pending) => facts.expectedDeclines.expects(pending))) return 'optimistic';
  // A write to keys that rarely change probably changes nothing, like SET NX on an existing key.
  const isQuiet = ({ keys, database }: PendingTransaction): boolean =>
    keys.length > 0 &&
    keys.every((key) => facts.cluster.nearCache?.wants(database.layout.storedKey(key)) === true);
  return transactions.every(isQuiet) ? 'near-cache' : 'primary';
}

function isLoneDelete({ transaction: { commands, watched } }: PendingTransaction): boolean {
  return commands.length === 1 && !watched?.size && ['del', 'unlink'].includes(nameOf(commands[0]!));
}

function needsGateway({ spansDatabases, hasScript, caller }: PendingTransaction, facts: RunFacts): boolean {
  // CLIENT TRACKING needs the keys that a script reads, which the primary does not report.
  return (
    spansDatabases ||
    (hasScript && (facts.scriptBatchKeys !== undefined || caller.onScriptReads !== undefined))
  );
}
