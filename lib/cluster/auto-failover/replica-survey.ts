/** Gathers what the primary knows about its replicas, for `holder-plan` and for the status. */
import type { CurrentGeneration } from '../current-generation.ts';
import type { NodeFacts } from '../peers/node-facts.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { AwaitedHolders } from './awaited-holders.ts';
import type { ReplicaFacts } from './holder-plan.ts';
import type { MemberReports } from './member-reports.ts';

export interface ReplicaSurveyDependencies {
  readonly facts: Pick<NodeFacts, 'nodeId' | 'isStreamingTo'>;
  readonly members: Pick<MemberList, 'all'>;
  readonly generation: Pick<CurrentGeneration, 'downstream'>;
  readonly awaited: AwaitedHolders;
  readonly reports: MemberReports;
}

/** Lists the other members, and the awaited replicas that are no longer members. */
export function surveyReplicas(dependencies: ReplicaSurveyDependencies): readonly ReplicaFacts[] {
  const { facts, members, generation, awaited, reports } = dependencies;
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
