/**
 * Checks a planned swap of the leader record against the rules, independently of the code that has planned
 * it.
 */
import type { Swap } from '../epochs/claim-plan.ts';
import type { Reading } from '../record/reading.ts';
import type { AssertRule } from '../takeover-rules.ts';
import type { HolderFacts } from './holder-plan.ts';

/** @param replicaIds the replicas that the primary's new leader record is to name. */
export function assertHolderSwap(
  assertRule: AssertRule,
  facts: HolderFacts,
  replicaIds: readonly string[],
): void {
  const { reading, known, pause, replicas, formerArbiter } = facts;
  const namedIds = reading.kind === 'current' ? reading.record.holders : [];
  for (const id of replicaIds) {
    const replica = replicas.find(({ nodeId }) => nodeId === id);
    assertRule('grow-last', replica?.isAwaited === true && (replica.hasCaughtUp || namedIds.includes(id)));
  }
  if (formerArbiter === undefined || pause.isPaused) return;
  for (const { nodeId, isAwaited, isReplaced, isFollowing, report } of replicas) {
    const mayTakeOver = isAwaited && !isReplaced && known?.holders.includes(nodeId) === true;
    if (mayTakeOver) assertRule('binding', isFollowing && report !== undefined);
  }
}

export function assertTakeoverSwap(
  assertRule: AssertRule,
  ownId: string,
  reading: Reading,
  swap: Swap,
): void {
  const before = new Set(reading.kind === 'current' ? reading.record.holders : []);
  const after = [ownId, ...swap.replicas];
  const isUnchanged = after.length === before.size && after.every((id) => before.has(id));
  assertRule('take-over', swap.judged === reading && isUnchanged);
}
