/**
 * Restores writes that a failover discarded, from the salvage file in which a node has saved them.
 *
 * `planApply` reads each key's current value. `executeApply` then writes a key only if the key has not changed
 * since that read, so it never overwrites a concurrent write.
 *
 * A large collection's pages are written before its root, because the primary rejects a root with missing
 * pages.
 *
 * An interrupted run can be repeated, and skips the keys that it has already written.
 */
import type { SyncedAck } from '../../protocol/ack-level.ts';
import { splitPageKey } from '../../protocol/pages.ts';
import { valueInDocument } from '../../protocol/value.ts';
import { isShiplogError } from '../../base/errors.ts';
import { mayHaveExecuted } from '../../client/request/outcome.ts';
import type { SalvagedWrite } from '../../cluster/salvage/salvage-file.ts';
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

/** Counts each key of the file under exactly one outcome. */
export interface ApplyAccount {
  readonly applied: number;
  /** The number of keys whose saved state the cluster already had. */
  readonly inPlace: number;
  /**
   * The number of keys that were not restored, by reason:
   * - `absent`: the cluster lacks the key, and the rule `absent` is off.
   * - `superseded`: the cluster has a newer write, and the rule `overwrite` is off.
   */
  readonly skipped: Readonly<Record<Exclude<OperationClass, 'in-place'>, number>>;
  /** The number of keys that the comparison's `keys` did not select. */
  readonly leftOut: number;
  /** The keys that were not written back, because another client changed them during the run. */
  readonly supersededMeanwhile: readonly string[];
  /** The large collections that can't be written back, because the cluster lacks pages of them. */
  readonly lackingPages: readonly string[];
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
  /** The keys to restore, each with the position of its current value, or null if the cluster lacks it. */
  readonly chosen: ReadonlyMap<string, string | null>;
  /** The keys of the pages of each chosen root. */
  readonly pages: ReadonlyMap<string, ReadonlySet<string>>;
  readonly lackingPages: readonly string[];
  /** The chosen keys that are lists or streams. */
  readonly sequenceKeys: readonly string[];
}

/** Selects the writes to restore, and writes nothing. */
export async function planApply(comparison: SalvageComparison, rules: ApplyRules): Promise<ApplyPlan> {
  const counts = noCounts();
  const chosen = new Map<string, string | null>();
  const pages = new Map<string, ReadonlySet<string>>();
  const lackingPages: string[] = [];
  const sequenceKeys: string[] = [];
  let chosenPuts = 0;
  for await (const batch of comparison.classified()) {
    for (const classified of batch) {
      counts[classified.class] += 1;
      if (!isChosen(classified, rules)) continue;
      const { key } = classified.write;
      const needed = await comparison.pages.neededBy(classified.write, comparison.client);
      if (needed === undefined) {
        lackingPages.push(key);
        continue;
      }
      if (needed.size > 0) pages.set(key, needed);
      chosen.set(key, classified.current);
      if (classified.isSequence) sequenceKeys.push(key);
      if (classified.write.kind === 'put') chosenPuts += 1;
    }
  }
  const chosenDeletes = chosen.size - chosenPuts;
  return { counts, chosen, chosenPuts, chosenDeletes, pages, lackingPages, sequenceKeys };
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
 * Restores the chosen keys. It ends early when `stop` resolves, or after an error that would fail the
 * remaining writes too.
 */
export async function executeApply(
  comparison: SalvageComparison,
  plan: ApplyPlan,
  rules: ApplyRules,
  stop: Promise<Error>,
): Promise<ApplyAccount> {
  let stoppedBy: unknown;
  void stop.then((reason) => {
    stoppedBy ??= reason;
  });
  let applied = 0;
  let inPlace = plan.counts['in-place'];
  let tried = 0;
  const supersededMeanwhile: string[] = [];
  const unknown: string[] = [];
  const lackingPages = [...plan.lackingPages];
  try {
    await writePages(comparison, plan, rules, () => stoppedBy !== undefined);
  } catch (error) {
    stoppedBy ??= error;
  }
  if (stoppedBy !== undefined) return { ...untouched(comparison, plan, rules), stoppedBy };
  for await (const batch of comparison.batches('writing')) {
    const chosen = batch.filter((write) => plan.chosen.has(write.key));
    const outcomes = await Promise.all(chosen.map((write) => writeBack(comparison, write, plan, rules.ack)));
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
        case 'lacking-pages':
          lackingPages.push(key);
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
    lackingPages,
    unknown,
    notTried: plan.chosen.size - tried,
    stoppedBy,
  };
}

/**
 * Writes the file's pages that the chosen roots need. Pages never change, so the writes need no condition.
 */
async function writePages(
  comparison: SalvageComparison,
  { pages }: ApplyPlan,
  { ack }: ApplyRules,
  isStopped: () => boolean,
): Promise<void> {
  if (pages.size === 0) return;
  const isNeeded = (key: string): boolean => pages.get(splitPageKey(key).rootKey)?.has(key) === true;
  for await (const batch of comparison.batches('writing', isNeeded)) {
    const puts = batch.filter((write) => write.kind === 'put');
    await Promise.all(
      puts.map((put) =>
        comparison.client.set(put.key, valueInDocument(put), ack === undefined ? {} : { ack }),
      ),
    );
    if (isStopped()) return;
  }
}

/** Returns the counts before any key is restored. */
export function untouched(
  comparison: SalvageComparison,
  { counts, chosen, lackingPages }: ApplyPlan,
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
    lackingPages,
    unknown: [],
    notTried: chosen.size,
    stoppedBy: undefined,
  };
}

/** Returns true if every key was restored or in place, so that the operator has nothing left to decide. */
export function isDecided({
  skipped,
  leftOut,
  supersededMeanwhile,
  lackingPages,
  unknown,
  notTried,
}: ApplyAccount): boolean {
  const failed = supersededMeanwhile.length + lackingPages.length + unknown.length;
  return skipped.absent + skipped.superseded + leftOut + failed + notTried === 0;
}

/**
 * Returns true if the file may be marked as done. An incomplete file stays open even if all its keys are
 * decided, because the operator must still look for the writes that it lacks.
 */
export function isDone({ reader }: SalvageComparison, account: ApplyAccount): boolean {
  return isDecided(account) && reader.header.isComplete;
}

type WriteOutcome =
  | { readonly kind: 'applied' | 'in-place' | 'superseded' | 'lacking-pages' }
  | { readonly kind: 'unknown' | 'refused'; readonly error: unknown };

async function writeBack(
  { client }: SalvageComparison,
  write: SalvagedWrite,
  plan: ApplyPlan,
  ack: SyncedAck | undefined,
): Promise<WriteOutcome> {
  const expectedPosition = plan.chosen.get(write.key)!;
  const options = { ifPosition: expectedPosition, ...(ack !== undefined && { ack }) };
  try {
    if (write.kind === 'put') {
      await client.set(write.key, valueInDocument(write), {
        ...options,
        ...(write.expires !== undefined && { expires: write.expires }),
      });
      return { kind: 'applied' };
    }
    // `del` returns undefined if the key was already gone.
    return { kind: (await client.del(write.key, options)) === undefined ? 'in-place' : 'applied' };
  } catch (error) {
    if (isShiplogError(error, 'precondition-failed')) return { kind: 'superseded' };
    if (isShiplogError(error, 'damages-collection')) return { kind: 'lacking-pages' };
    // The primary has stored the write. Only the replica that forwarded it can't serve it yet.
    if (isShiplogError(error, 'not-shown-yet')) return { kind: 'applied' };
    return { kind: mayHaveExecuted(error) ? 'unknown' : 'refused', error };
  }
}
