/** What writes cost as one cluster grows: first by replicas of the primary, then by nodes that follow those. */
import {
  type FollowedFigures,
  measureFollowed,
  renderFollowed,
  startFollowers,
  startNode,
} from './followed-load.ts';
import type { Rig, RunningNode } from './rig.ts';
import type { Row } from './row.ts';

interface Growth {
  /** The numbers of replicas, in rising order. */
  readonly replicaCounts: readonly number[];
  /** The number of nodes that follow each replica in the last step. */
  readonly fanOut: number;
}

const GROWTH: Growth = { replicaCounts: [2, 10], fanOut: 2 };

export const manyReplicas: Row = {
  name: 'many-replicas',
  run: async (rig) => renderFollowed(await measureManyReplicas(rig, GROWTH), rig.options),
};

export async function measureManyReplicas(
  rig: Rig,
  { replicaCounts, fanOut }: Growth,
): Promise<readonly FollowedFigures[]> {
  const primary = await startNode(rig);
  const replicas: RunningNode[] = [];
  const figures: FollowedFigures[] = [];
  for (const count of replicaCounts) {
    replicas.push(...(await startFollowers(rig, primary, count - replicas.length)));
    figures.push({ shape: `${count} replicas`, rounds: await measureFollowed(rig, primary, replicas) });
  }

  const chained = (await Promise.all(replicas.map((each) => startFollowers(rig, each, fanOut)))).flat();
  const followers = [...replicas, ...chained];
  figures.push({
    shape: `${replicas.length} replicas, ${chained.length} chained`,
    rounds: await measureFollowed(rig, primary, followers),
  });
  // A clean stop of so many nodes takes seconds, and their data is thrown away.
  await Promise.all([primary, ...followers].map((node) => rig.kill(node)));
  return figures;
}
