/**
 * Writes the operations of a salvage file, which a failover left behind, back to the cluster. The command
 * compares every key with the cluster, asks the user, and then writes. Each write is conditional on the key
 * being unchanged since the comparison, so a concurrent write always wins. After an interruption, a second
 * run skips the keys that are already written.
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
   * Counts the skipped keys by class. A key that the cluster lacks is skipped without `--absent`. A key that
   * has a newer write in the cluster is skipped without `--overwrite`.
   */
  readonly skipped: Readonly<Record<Exclude<OperationClass, 'in-place'>, number>>;
  /** The number of keys that `--key` did not select. */
  readonly leftOut: number;
  /**
   * The keys that another client wrote after this command had compared them with the salvage file. The
   * command left them unchanged.
   */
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
   * Maps each key to be written to the position of its last write in the cluster, or to null if the cluster
   * lacks the key. The key is written only if that position is still the same.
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
 * Writes the planned keys back to the cluster. It stops early at a signal, or at a failure that later writes
 * would hit too. Even then, the result counts every key of the salvage file.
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
    // If the key is already gone, report `in-place`: the cluster has the wanted state without this delete.
    return { kind: (await client.del(write.key, options)) === undefined ? 'in-place' : 'applied' };
  } catch (error) {
    if (isShiplogError(error, 'precondition-failed')) return { kind: 'superseded' };
    // This error still means success. The primary stored the write, and only the replica that forwarded it
    // has not applied it yet.
    if (isShiplogError(error, 'not-shown-yet')) return { kind: 'applied' };
    return { kind: isShiplogError(error) && mayBeWritten(error) ? 'unknown' : 'refused', error };
  }
}

/**
 * Returns true if the write may have been stored despite the error. A refused request or a failed connection
 * attempt proves that nothing was written.
 */
function mayBeWritten(error: ShiplogError): boolean {
  const { status, retryable } = ERROR_KINDS[error.code];
  return error.code === 'peer-protocol' || (status >= 500 && status !== 503 && !retryable);
}

/** Returns the message for a run that stopped early. */
export function describeStop(account: ApplyAccount): string {
  return (
    `stopped before the end: ${messageOf(account.stoppedBy)}; run the command again, ` +
    'it skips what is written already'
  );
}
