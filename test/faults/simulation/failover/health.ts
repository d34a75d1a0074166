/** Says whether a cluster with an arbiter is ready for its next fault. */
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';

/** Returns true if the holders are exactly the running nodes, and each says that a failover is possible. */
export function isHealthy(world: World): boolean {
  const machines = world.machines.filter((machine) => !isChained(world, machine));
  const holders = world.arbiter?.record?.holders ?? [];
  return (
    world.arbiter?.primary?.node?.role === 'primary' &&
    holders.length === machines.length &&
    machines.every(
      ({ node }) =>
        node !== undefined &&
        holders.includes(node.nodeId) &&
        node.step.isSure &&
        node.report.status().failover?.isPossible === true,
    )
  );
}

/** A new node that was told to follow a replica stays there, and becomes neither a member nor a holder. */
export function isChained({ arbiter }: World, { node, config }: SimulatedMachine): boolean {
  const primary = arbiter?.primary;
  if (node === undefined || primary?.node === undefined || config.follow === primary.url) return false;
  const isMember = primary.node.report.status().members.some(({ nodeId }) => nodeId === node.nodeId);
  return !isMember && config.follow !== undefined && node.report.status().upstream?.url === config.follow;
}
