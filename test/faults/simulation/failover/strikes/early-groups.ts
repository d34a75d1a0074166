/** Drills that strike after the primary has streamed a group, and before it has synced that group. */
import { parsePosition } from '../../../../../lib/protocol/position.ts';
import type { SimulatedMachine } from '../../simulated-machine.ts';
import { allOf, holdDown } from '../machine-faults.ts';
import { CHALLENGE_MS, RECOVERY_MS, restartGraceMsOf } from '../timing.ts';
import { restartWithPriority } from './restarts.ts';
import type { Scene, Strikes } from './scene.ts';

/** A replica has received and synced a group after this time. */
const STREAMED_MS = 200;

export const EARLY_GROUPS = {
  'primary-loses-power-before-its-sync': async (scene) => {
    const mendDisk = await writeWithoutSync(scene);
    return { ...scene.takeover(), end: allOf(holdDown([scene.primary], 'power-cut'), mendDisk) };
  },
  'all-lose-power-before-the-sync': async (scene) => {
    await cutAllBeforeSync(scene);
    return scene.anyPrimary(2 * CHALLENGE_MS);
  },
  'all-lose-power-and-the-arbiter-stays-away': async (scene) => {
    await cutAllBeforeSync(scene);
    const end = scene.arbiter.beginTrouble('refusing');
    return { ...scene.noTakeover(2 * CHALLENGE_MS), end };
  },
  'all-lose-power-and-no-replica-may-lead': async (scene) => {
    const { replicas } = scene;
    for (const replica of replicas) await restartWithPriority(scene, replica, 0);
    for (const replica of replicas) replica.failoverPriority = 0;
    await cutAllBeforeSync(scene);
    const end = (): void => {
      for (const replica of replicas) {
        replica.failoverPriority = undefined;
        replica.crash('kill');
      }
    };
    return { ...scene.noTakeover(2 * CHALLENGE_MS), end };
  },
  'primary-returns-alone-without-its-last-group': async (scene) => {
    await cutAllBeforeSync(scene);
    const end = holdDown(scene.replicas, 'power-cut');
    return { ...scene.noTakeover(restartGraceMsOf(scene.world) + CHALLENGE_MS), end };
  },
  'replica-restarts-before-the-sync': async (scene) => {
    const mendDisk = await writeWithoutSync(scene);
    scene.replica.crash('kill');
    await scene.world.sleep(RECOVERY_MS);
    mendDisk();
    return scene.noTakeover(RECOVERY_MS);
  },
  'primary-disk-refuses-a-streamed-group': async (scene) => {
    const { world, primary, replica } = scene;
    const endHang = await writeWithoutSync(scene, () => primary.fillDisk());
    const release = holdDown([replica], 'kill');
    endHang();
    await world.sleep(STREAMED_MS);
    primary.mendDisk();
    await scene.write();
    release();
    return scene.anyPrimary(2 * CHALLENGE_MS);
  },
} satisfies Strikes;

/** Begins a write that hangs on the primary's disk. Returns the function that lets the disk go on. */
async function writeWithoutSync(scene: Scene, beforeWrite?: () => void): Promise<() => void> {
  const { world, primary, replicas } = scene;
  // A primary streams early only once an earlier write has made it save its mark.
  await scene.write();
  await world.sleep(STREAMED_MS);
  const endHang = primary.hangDisk();
  beforeWrite?.();
  void scene.write();
  await world.sleep(STREAMED_MS);
  if (replicas.some((replica) => visibleLsnOf(replica) > visibleLsnOf(primary))) {
    world.violate('unsynced-shown', `a replica shows what the primary has not synced:\n${world.describe()}`);
  }
  return endHang;
}

async function cutAllBeforeSync(scene: Scene): Promise<void> {
  const mendDisk = await writeWithoutSync(scene);
  for (const machine of scene.world.machines) machine.crash('power-cut');
  mendDisk();
}

/** The result is NaN, which is neither more nor less than an LSN, if the node is down. */
function visibleLsnOf({ node }: SimulatedMachine): number {
  return node === undefined ? Number.NaN : parsePosition(node.report.status().positions.visible)!.lsn;
}
