/** What writes cost, and how late they arrive, when most followers follow a replica instead of the primary. */
import {
  type FollowedFigures,
  measureFollowed,
  renderFollowed,
  startFollowers,
  startNode,
} from './followed-load.ts';
import type { Rig, RunningNode } from './rig.ts';
import type { Row } from './row.ts';

interface ChainSizes {
  /** The number of followers of each replica in the tree. */
  readonly fanOut: number;
  /** The number of nodes in the line, behind the primary. */
  readonly depth: number;
}

const TREE_REPLICAS = 2;
const SIZES: ChainSizes = { fanOut: 14, depth: 5 };

export const chainedReplicas: Row = {
  name: 'chained-replicas',
  run: async (rig) => renderFollowed(await measureChainedReplicas(rig, SIZES), rig.options),
};

export async function measureChainedReplicas(
  rig: Rig,
  { fanOut, depth }: ChainSizes,
): Promise<readonly FollowedFigures[]> {
  const tree = await measureTree(rig, fanOut);
  await rig.stopAll();
  return [tree, await measureLine(rig, depth)];
}

async function measureTree(rig: Rig, fanOut: number): Promise<FollowedFigures> {
  const primary = await startNode(rig);
  const replicas = await startFollowers(rig, primary, TREE_REPLICAS);
  const chained = await Promise.all(replicas.map((replica) => startFollowers(rig, replica, fanOut)));
  return {
    shape: `${TREE_REPLICAS} replicas, ${fanOut} behind each`,
    rounds: await measureFollowed(rig, primary, [...replicas, ...chained.flat()]),
  };
}

async function measureLine(rig: Rig, depth: number): Promise<FollowedFigures> {
  const primary = await startNode(rig);
  const line: RunningNode[] = [];
  while (line.length < depth) line.push(await startNode(rig, line.at(-1) ?? primary));
  return { shape: `a line of ${depth}`, rounds: await measureFollowed(rig, primary, line) };
}
