/** Tells `Acknowledgements` which replicas a write has to wait for, also while the node closes its log. */
import type { AckBoundKeeper } from '../write/ack-bound-keeper.ts';
import type { AcknowledgementsOptions, ConfirmedMember, RollCall } from '../write/acknowledgements.ts';
import type { FailoverPolicy } from './failover-policy.ts';
import type { NodeBase } from './node-base.ts';
import type { Downstream } from './replication/downstream.ts';
import type { LeaseGranter } from './read-leases/lease-granter.ts';

interface AcknowledgementRulesDependencies extends NodeBase {
  /** Returns undefined from the moment at which the node begins to close its log. */
  readonly downstream: () => Downstream | undefined;
  /** Returns undefined while the node has no open log. */
  readonly ackBoundKeeper: () => Pick<AckBoundKeeper, 'mayAcknowledge'> | undefined;
  readonly policy: () => Pick<FailoverPolicy, 'holders' | 'stallReason'>;
}

const NO_WRITE_LSN = -1;
const EVERY_WRITE_LSN = Number.POSITIVE_INFINITY;
const UNANSWERED: RollCall = { answerCount: () => 0 };

export function acknowledgementRules(shared: AcknowledgementRulesDependencies): AcknowledgementsOptions {
  const { node, clock, downstream, ackBoundKeeper, policy } = shared;
  return {
    clock,
    others: () => downstream()?.membership.confirmedMembers ?? unconfirmedMembers(shared),
    // A node that is closing its log hears no confirmations any more, so holders can't get its last writes.
    minAppliedLsn: () =>
      downstream()?.leases.minAppliedLsn ?? (hasHolders(shared) ? NO_WRITE_LSN : EVERY_WRITE_LSN),
    checkLeases: () => checkLeases(downstream()?.leases),
    beginRollCall: () => downstream()?.rollCalls.begin() ?? UNANSWERED,
    failover: node.arbiter && {
      mayBeReplaced: () => downstream()?.leases.mayBeReplaced ?? hasHolders(shared),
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
