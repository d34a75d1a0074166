/**
 * A test network with clones of machines. The clones reach each other, the arbiter and the archive, but no
 * node of the cluster. A clone must acknowledge no write and show nothing as fresh. The simulated arbiter and
 * archive report a clone that changes them.
 */
import { executeSingle } from '../../../support/execute.ts';
import { MemoryNetwork } from '../../../support/memory-transport.ts';
import { SimulatedMachine } from '../simulated-machine.ts';
import { PROBE_KEY, type World } from '../world.ts';
import { holdDown } from './machine-faults.ts';

const TEST_INTERVAL_MS = 500;

/** Starts clones of the machines, and returns the function that turns them off. */
export function cloneOntoIsland(world: World, originals: readonly SimulatedMachine[]): () => void {
  const island = new MemoryNetwork(world.clock);
  island.latencyMs = () => world.plan.networkMs;
  const clones = originals.map((original) => {
    const clone = new SimulatedMachine(world, `${original.name}-clone`, original.config, {
      original,
      island,
    });
    clone.replaceDisk(clone.snapshot(original));
    return clone;
  });
  for (const clone of clones) {
    world.counters.clones += 1;
    void clone.supervise();
    void keepTesting(world, clone);
  }
  return () => void holdDown(clones, 'power-cut');
}

async function keepTesting(world: World, clone: SimulatedMachine): Promise<void> {
  for (; !clone.isHeldDown; await world.sleep(TEST_INTERVAL_MS)) {
    const { node, name } = clone;
    if (node === undefined) continue;
    if (node.step.isSure) return world.violate('clone-acts', `${name} shows its data as fresh`);
    try {
      await executeSingle(node.writes, { kind: 'put', key: PROBE_KEY, value: name }, {}, { ack: 'step' });
    } catch {
      // The clone has refused the write, as it should.
      continue;
    }
    return world.violate('clone-acts', `${name} acknowledges a write`);
  }
}
