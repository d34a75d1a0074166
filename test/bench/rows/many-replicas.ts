/** What writes cost as more and more replicas follow the primary itself, and so are members. */
import {
  type FollowedFigures,
  measureFollowed,
  renderFollowed,
  startFollowers,
  startNode,
} from './followed-load.ts';
import type { Rig, RunningNode } from './rig.ts';
import type { Row } from './row.ts';

const MEMBER_COUNTS = [2, 10, 30];

export const manyReplicas: Row = {
  name: 'many-replicas',
  run: async (rig) => renderFollowed(await measureManyReplicas(rig, MEMBER_COUNTS), rig.options),
};

/** @param counts the numbers of replicas, in rising order: one cluster grows from each to the next. */
export async function measureManyReplicas(
  rig: Rig,
  counts: readonly number[],
): Promise<readonly FollowedFigures[]> {
  const primary = await startNode(rig);
  const replicas: RunningNode[] = [];
  const figures: FollowedFigures[] = [];
  for (const count of counts) {
    replicas.push(...(await startFollowers(rig, primary, count - replicas.length)));
    figures.push({ shape: `${count} replicas`, rounds: await measureFollowed(rig, primary, replicas) });
  }
  return figures;
}
