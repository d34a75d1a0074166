/** Says whether a cluster with an arbiter is ready for its next fault. */
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';

/** Returns true if the holders are exactly the running nodes other than read replicas, and each says that a failover is possible. */
export function isHealthy(world: World): boolean {
  const machines = world.machines.filter((machine) => !isReadReplica(machine));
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

export function isReadReplica({ node }: SimulatedMachine): boolean {
  return node?.report.status().readReplica === true;
}
