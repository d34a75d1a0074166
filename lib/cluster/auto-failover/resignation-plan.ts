/** Chooses the successor of a primary that resigns. This module is pure. */
import type { PeerState } from '../peers/peer-state.ts';
import { isSuccessor } from '../record/failover-report.ts';
import { isClearlyFit } from '../record/fitness.ts';
import { isResuming } from '../role-machine.ts';
import type { ReplicaFacts } from './holder-plan.ts';

export interface ResignationFacts {
  /** `stop`: the primary is about to stop. `sickness`: it can't do its work. */
  readonly cause: 'stop' | 'sickness';
  readonly isPaused: boolean;
  /** True if this node has lately given or taken the role because of a fault. */
  readonly isCoolingDown: boolean;
  readonly replicas: readonly (ReplicaFacts & { readonly confirmedLsn: number })[];
}

/**
 * Returns the successor, or undefined if the primary keeps its role. The successor gets the whole log in any
 * case, so fitness and priority come before the length of its log.
 */
export function planResignation({
  cause,
  isPaused,
  isCoolingDown,
  replicas,
}: ResignationFacts): ReplicaFacts | undefined {
  if (isPaused || (cause === 'sickness' && isCoolingDown)) return undefined;
  const able = replicas.filter(({ hasLease, report }) => hasLease && isSuccessor(report));
  const fit = able.filter(({ report }) => report!.reading === 'current' && isClearlyFit(report!.fitness));
  const candidates = cause === 'stop' && fit.length === 0 ? able : fit;
  return candidates.toSorted(
    (one, other) => other.report!.priority - one.report!.priority || other.confirmedLsn - one.confirmedLsn,
  )[0];
}

/** Returns true if the peer could take over once it has caught up, without an operator's help. */
export function mayBecomeSuccessor(
  { state, failover: report }: Pick<PeerState, 'state' | 'failover'>,
  arbiterUrl: string,
): boolean {
  if (report?.arbiter !== arbiterUrl || report.priority === 0) return false;
  // A node reports that it can't take over while it recovers or fetches a snapshot, but those states pass.
  return report.mayTakeOver || isResuming(state) || state === 'bootstrapping';
}
