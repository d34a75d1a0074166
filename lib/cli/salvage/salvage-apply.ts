/**
 * Writes the operations in a salvage file back to the cluster, after a failover has discarded them.
 *
 * The command first compares every key with the cluster, and asks the user. It then writes each key only if
 * the key has not changed since the comparison. So it never overwrites a concurrent write.
 *
 * If the command is interrupted, it can be run again, and skips the keys that it has already written.
 */
import type { SyncedAck } from '../../protocol/ack-level.ts';
import { ERROR_KINDS, type ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import type { SalvagedWrite } from '../../cluster/salvage/salvage-file.ts';
import type { CommandContext } from '../command-context.ts';
import type { SalvageComparison } from './salvage-comparison.ts';
import {
  type ClassCounts,
  type ClassifiedWrite,
  type OperationClass,
  noCounts,
} from './salvage-classification.ts';

export interface ApplyRules {
  readonly absent: boolean;
  readonly overwrite: boolean;
  readonly ack: SyncedAck | undefined;
}

/** Counts the keys of a salvage file by outcome. The counts add up to the number of keys in the file. */
export interface ApplyAccount {
  readonly applied: number;
  /** The number of keys that needed no write, because the cluster already matched the salvage file. */
  readonly inPlace: number;
  /**
   * The number of skipped keys in each class. For example:
   * - `absent`: the cluster lacks the key, and the user did not give `--absent`.
   * - `superseded`: the cluster has a newer write, and the user did not give `--overwrite`.
   */
  readonly skipped: Readonly<Record<Exclude<OperationClass, 'in-place'>, number>>;
  /** The number of keys that `--key` did not select. */
  readonly leftOut: number;
  /** The keys that were not written back, because another client changed them while this command ran. */
  readonly supersededMeanwhile: readonly string[];
  /** The keys whose write may or may not have happened. */
  readonly unknown: readonly string[];
  readonly notTried: number;
  /** The error or signal that stopped the run early, or undefined. */
  readonly stoppedBy: unknown;
}

export interface ApplyPlan {
  readonly counts: ClassCounts;
  readonly chosenPuts: number;
  readonly chosenDeletes: number;
  /**
   * The keys to write back. Each key maps to the log position of its last write in the cluster, or to null if
   * the cluster lacks the key. A key that changes after this plan was made is not written back.
   */
  readonly chosen: ReadonlyMap<string, string | null>;
}

/**
 * Compares every key of the salvage file with the cluster, and selects the keys to write back. This function
 * writes nothing.
 */
export async function planApply(comparison: SalvageComparison, rules: ApplyRules): Promise<ApplyPlan> {
  const counts = noCounts();
  const chosen = new Map<string, string | null>();
  let chosenPuts = 0;
  for await (const batch of comparison.classified()) {
    for (const classified of batch) {
      counts[classified.class] += 1;
      if (!isChosen(classified, rules)) continue;
      chosen.set(classified.write.key, classified.current);
      if (classified.write.kind === 'put') chosenPuts += 1;
    }
  }
  return { counts, chosen, chosenPuts, chosenDeletes: chosen.size - chosenPuts };
}

function isChosen(classified: ClassifiedWrite, { absent, overwrite }: ApplyRules): boolean {
  switch (classified.class) {
    case 'still-newest':
      return true;
    case 'absent':
      return absent;
    case 'superseded':
      return overwrite;
    case 'in-place':
      return false;
  }
}

/**
 * Writes the planned keys back to the cluster. It stops early on SIGINT or SIGTERM, or after an error that
 * would make the remaining writes fail too. The result also counts the keys that were never tried.
 */
export async function executeApply(
  context: CommandContext,
  comparison: SalvageComparison,
  plan: ApplyPlan,
  rules: ApplyRules,
): Promise<ApplyAccount> {
  const { stop, stopNow } = context.takeSignals();
  let stoppedBy: unknown;
  void stop.then((signal) => {
    stoppedBy ??= new Error(`ended by ${signal}`);
  });
  void stopNow.then(() => context.exitNow('outcomeUnknown'));
  let applied = 0;
  let inPlace = plan.counts['in-place'];
  let tried = 0;
  const supersededMeanwhile: string[] = [];
  const unknown: string[] = [];
  for await (const batch of comparison.batches('writing')) {
    const chosen = batch.filter((write) => plan.chosen.has(write.key));
    const outcomes = await Promise.all(
      chosen.map((write) => writeBack(comparison, write, plan.chosen.get(write.key)!, rules.ack)),
    );
    for (const [index, outcome] of outcomes.entries()) {
      const { key } = chosen[index]!;
      if (outcome.kind !== 'refused') tried += 1;
      switch (outcome.kind) {
        case 'applied':
          applied += 1;
          break;
        case 'in-place':
          inPlace += 1;
          break;
        case 'superseded':
          supersededMeanwhile.push(key);
          break;
        case 'unknown':
          unknown.push(key);
          stoppedBy ??= outcome.error;
          break;
        case 'refused':
          stoppedBy ??= outcome.error;
          break;
      }
    }
    if (stoppedBy !== undefined) break;
  }
  return {
    ...untouched(comparison, plan, rules),
    applied,
    inPlace,
    supersededMeanwhile,
    unknown,
    notTried: plan.chosen.size - tried,
    stoppedBy,
  };
}

/** Returns the counts for a run that has written nothing. */
export function untouched(
  comparison: SalvageComparison,
  { counts, chosen }: ApplyPlan,
  { absent, overwrite }: ApplyRules,
): ApplyAccount {
  return {
    applied: 0,
    inPlace: counts['in-place'],
    skipped: {
      'still-newest': 0,
      absent: absent ? 0 : counts.absent,
      superseded: overwrite ? 0 : counts.superseded,
    },
    leftOut: comparison.leftOutCount,
    supersededMeanwhile: [],
    unknown: [],
    notTried: chosen.size,
    stoppedBy: undefined,
  };
}

/**
 * Returns true if every key of the salvage file was written back or already matched the cluster, so that the
 * operator has nothing left to decide.
 */
export function isDecided({
  skipped,
  leftOut,
  supersededMeanwhile,
  unknown,
  notTried,
}: ApplyAccount): boolean {
  return (
    skipped.absent + skipped.superseded + leftOut + supersededMeanwhile.length + unknown.length + notTried ===
    0
  );
}

type WriteOutcome =
  | { readonly kind: 'applied' | 'in-place' | 'superseded' }
  | { readonly kind: 'unknown' | 'refused'; readonly error: unknown };

async function writeBack(
  { client }: SalvageComparison,
  write: SalvagedWrite,
  expectedPosition: string | null,
  ack: SyncedAck | undefined,
): Promise<WriteOutcome> {
  const options = { ifPosition: expectedPosition, ...(ack !== undefined && { ack }) };
  try {
    if (write.kind === 'put') {
      await client.set(write.key, write.value, {
        ...options,
        ...(write.expires !== undefined && { expires: write.expires }),
      });
      return { kind: 'applied' };
    }
    // `del` returns undefined if the key was already gone. Nothing was written then, so report `in-place`.
    return { kind: (await client.del(write.key, options)) === undefined ? 'in-place' : 'applied' };
  } catch (error) {
    if (isShiplogError(error, 'precondition-failed')) return { kind: 'superseded' };
    // The write succeeded. `not-shown-yet` only means that the request went through a replica, and that this
    // replica can't serve the new value yet.
    if (isShiplogError(error, 'not-shown-yet')) return { kind: 'applied' };
    return { kind: isShiplogError(error) && mayBeWritten(error) ? 'unknown' : 'refused', error };
  }
}

/**
 * Returns true if a failed write may have been stored anyway. Some errors rule that out, such as a refused
 * request or a failure to connect.
 */
function mayBeWritten(error: ShiplogError): boolean {
  const { status, retryable } = ERROR_KINDS[error.code];
  return error.code === 'peer-protocol' || (status >= 500 && status !== 503 && !retryable);
}

/** Returns the message that says why writing the keys back stopped early, and how to continue. */
export function describeStop(account: ApplyAccount): string {
  return (
    `stopped before the end: ${messageOf(account.stoppedBy)}; run the command again, ` +
    'it skips what is written already'
  );
}
