/** Gathers what the primary knows about its replicas, for `holder-plan` and for the status. */
import type { MemberList } from '../membership/member-list.ts';
import type { FailoverState } from './failover-state.ts';
import type { ReplicaFacts } from './holder-plan.ts';

/** Lists the other members, and the awaited replicas that are no longer members. */
export function surveyReplicas(shared: FailoverState): readonly ReplicaFacts[] {
  const { facts, members, generation, awaited, reports } = shared;
  const { downstream } = generation;
  const ids = new Set([...members.all.map(({ nodeId }) => nodeId), ...(awaited.ids ?? [])]);
  ids.delete(facts.nodeId);
  const isPresent = (nodeId: string): boolean => nodeId === facts.nodeId || facts.isStreamingTo(nodeId);
  return [...ids].map((nodeId) => {
    const follower = downstream?.followers.get(nodeId);
    const name = nameOf(nodeId, members);
    const hasOtherArbiter = reports.differs(nodeId);
    const latest = hasOtherArbiter ? undefined : reports.latest(nodeId);
    return {
      nodeId,
      name,
      isAwaited: awaited.ids?.includes(nodeId) === true,
      hasCaughtUp: awaited.hasCaughtUp(nodeId, follower?.appliedLsn ?? -1),
      hasLease: downstream?.leases.hasLease(nodeId) === true,
      isGone: downstream?.leases.isGone(nodeId) !== false,
      isFollowing: downstream?.leases.isFollowedBy(nodeId) === true,
      outwaitsLeases: downstream?.leases.isOutwaitedBy(nodeId) === true,
      knowsMembers: follower?.members === members.all,
      isReplaced:
        !isPresent(nodeId) && members.all.some((member) => member.name === name && isPresent(member.nodeId)),
      neverTakesOver: follower?.neverTakesOver === true,
      wouldTakeOver: latest !== undefined && latest.mayTakeOver && latest.priority > 0,
      hasOtherArbiter,
      report: hasOtherArbiter ? undefined : reports.recent(nodeId),
    };
  });
}

/** Returns a member's name, or the start of the id of a node that is no member. */
export function nameOf(nodeId: string, members: Pick<MemberList, 'all'>): string {
  return members.all.find((member) => member.nodeId === nodeId)?.name ?? `node ${nodeId.slice(0, 8)}`;
}
