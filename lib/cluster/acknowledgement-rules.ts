/** Tells `Acknowledgements` which replicas a write has to wait for, also while the node closes its log. */
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import type { AckBoundKeeper } from '../write/ack-bound-keeper.ts';
import type { AcknowledgementsOptions, ConfirmedMember, RollCall } from '../write/acknowledgements.ts';
import type { ClusterOptions } from './cluster-options.ts';
import type { FailoverPolicy } from './failover-policy.ts';
import type { MemberList } from './membership/member-list.ts';
import type { Downstream } from './replication/downstream.ts';
import type { LeaseGranter } from './read-leases/lease-granter.ts';

export interface AcknowledgementRulesDependencies {
  readonly node: Pick<ClusterOptions, 'environment' | 'arbiter'>;
  readonly directory: Pick<DataDirectory, 'identity'>;
  readonly members: Pick<MemberList, 'all'>;
  /** Returns undefined from the moment at which the node begins to close its log. */
  readonly downstream: () => Downstream | undefined;
  /** Returns undefined while the node has no open log. */
  readonly ackBoundKeeper: () => Pick<AckBoundKeeper, 'mayAcknowledge'> | undefined;
  readonly policy: () => Pick<FailoverPolicy, 'holders' | 'stallReason'>;
}

const NO_WRITE_LSN = -1;
const EVERY_WRITE_LSN = Number.POSITIVE_INFINITY;
const UNANSWERED: RollCall = { answerCount: () => 0 };

export function acknowledgementRules(
  dependencies: AcknowledgementRulesDependencies,
): AcknowledgementsOptions {
  const { node, downstream, ackBoundKeeper, policy } = dependencies;
  return {
    clock: node.environment.clock,
    others: () => downstream()?.membership.confirmedMembers ?? unconfirmedMembers(dependencies),
    // A node that is closing its log hears no confirmations any more, so holders can't get its last writes.
    minAppliedLsn: () =>
      downstream()?.leases.minAppliedLsn ?? (hasHolders(dependencies) ? NO_WRITE_LSN : EVERY_WRITE_LSN),
    checkLeases: () => checkLeases(downstream()?.leases),
    beginRollCall: () => downstream()?.rollCalls.begin() ?? UNANSWERED,
    failover: node.arbiter && {
      mayBeReplaced: () => downstream()?.leases.mayBeReplaced ?? hasHolders(dependencies),
      stallReason: () => policy().stallReason,
    },
    mayAcknowledge: (lsn, isReplicated) => ackBoundKeeper()?.mayAcknowledge(lsn, isReplicated) ?? false,
  };
}

function checkLeases(leases: LeaseGranter | undefined): boolean {
  if (leases?.isFollowed === true) return leases.recordedIds !== null;
  // After a freeze, a request can run before the timer that ends the leases.
  leases?.publish();
  return false;
}

function hasHolders({ policy }: AcknowledgementRulesDependencies): boolean {
  return (policy().holders?.ids?.length ?? 0) > 0;
}

function unconfirmedMembers({
  members,
  directory,
}: AcknowledgementRulesDependencies): readonly ConfirmedMember[] {
  return members.all
    .filter(({ nodeId }) => nodeId !== directory.identity.nodeId)
    .map(({ nodeId }) => ({ nodeId, durableLsn: null }));
}
