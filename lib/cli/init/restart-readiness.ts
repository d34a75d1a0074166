/** Decides whether a cluster can spare a node for a restart. This module is pure. */
import type { StatusDocument } from '../../client/admin/status-document.ts';

/** A cluster without `ack=step` may have no replica in step, so a small lag counts as well. */
const LAG_MS_MAX = 1_000;

/**
 * Returns why no node should stop now, or undefined if one may.
 * @param answers the status of each node that has answered, including `own`.
 */
export function obstacleToRestart(
  own: StatusDocument,
  answers: readonly StatusDocument[],
): string | undefined {
  // A node that still waits for its cluster serves nobody.
  if (own.clusterId === null && own.members.length === 0) return undefined;
  const primary = answers.find(({ state }) => state === 'primary');
  if (primary === undefined) return 'no primary answers';
  const successors = successorsOf(primary);
  for (const { nodeId, name } of own === primary ? successors : [own, ...successors]) {
    const replica = answers.find((answer) => answer.nodeId === nodeId);
    if (replica === undefined) return `${name} does not answer`;
    const { state, upstream, inStep, epoch } = replica;
    if (state !== 'following') return `${name} is ${state}`;
    if (upstream?.connected !== true || epoch?.id !== primary.epoch?.id) {
      return `${name} does not follow ${primary.name}`;
    }
    if (inStep !== true && (upstream.lagMs ?? Infinity) > LAG_MS_MAX) return `${name} is behind`;
  }
  if (successors.length === 0) return undefined;
  return primary.failover?.obstacles.find(({ kind }) => kind !== 'paused')?.reason;
}

/** Returns the members that could take a primary's place. */
export function successorsOf(primary: StatusDocument): StatusDocument['members'] {
  const embedded = primary.followers.filter(({ neverTakesOver }) => neverTakesOver === true);
  return primary.members.filter(
    (member) => ![primary, ...embedded].some(({ nodeId }) => nodeId === member.nodeId),
  );
}
