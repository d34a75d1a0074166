/** Says whether an automatic failover could happen now, and if not, why not. */
import { takesWrites } from '../../client/admin/find-primary.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { NO_FAILOVER } from '../../protocol/failover-document.ts';
import { type NodeAnswer, waitsForCluster } from './status-survey.ts';

/** Returns one warning for each obstacle to an automatic failover. Without an arbiter there is none. */
export function remarksOnFailover(answers: readonly NodeAnswer[]): readonly string[] {
  // A node that waits for its cluster has not asked the arbiter yet, so its obstacles mean nothing.
  const statuses = statusesWithArbiter(answers).filter((status) => !waitsForCluster(status));
  const primary = statuses.find(takesWrites);
  const primaryObstacles = primary?.failover!.obstacles ?? [];
  const ofPrimary = primaryObstacles.map(({ reason }) => `${NO_FAILOVER}: ${reason}`);
  // A replica can have an obstacle that the primary does not see, such as a broken route to the arbiter.
  const ofReplicas = statuses.flatMap(({ name, failover }) =>
    failover!.obstacles
      .filter(({ kind }) => primaryObstacles.every((known) => known.kind !== kind))
      .map(({ reason }) => `automatic failover is not possible, according to ${name}: ${reason}`),
  );
  const faults = statuses.flatMap(({ name, failover }) =>
    failover!.sickness === undefined ? [] : [`${name} is unhealthy: ${failover!.sickness.reason}`],
  );
  return [...faults, ...ofPrimary, ...ofReplicas];
}

/** Returns a line that says that automatic failover is ready, or undefined if any node doubts that. */
export function failoverReadiness(answers: readonly NodeAnswer[]): string | undefined {
  const statuses = statusesWithArbiter(answers);
  const primary = statuses.find(takesWrites);
  if (primary === undefined || !statuses.every(({ failover }) => failover!.isPossible)) return undefined;
  const { arbiter, record } = primary.failover!;
  const holders = primary.members.filter(({ nodeId }) => record?.holders.includes(nodeId) === true);
  return (
    `automatic failover is ready: every acknowledged write is on ` +
    `${holders.map(({ name }) => name).join(', ')}; the arbiter is ${arbiter}`
  );
}

/** Returns true if a replica reports that a node can take over from a missing primary. */
export function expectsFailover(answers: readonly NodeAnswer[]): boolean {
  return statusesWithArbiter(answers).some(({ failover }) => failover!.isPossible);
}

function statusesWithArbiter(answers: readonly NodeAnswer[]): readonly StatusDocument[] {
  return answers.flatMap(({ status }) => (status?.failover == null ? [] : [status]));
}
