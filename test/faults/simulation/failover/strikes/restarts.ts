/** Drills in which a process starts: on its own disk, on a snapshot, as a clone, or with other options. */
import type { DiskImage, SimulatedMachine } from '../../simulated-machine.ts';
import { cloneOntoIsland } from '../island.ts';
import { allOf, cutLinks, editArbiterUrl, holdDown, setBack } from '../machine-faults.ts';
import { ARBITER_URL } from '../simulated-arbiter.ts';
import { CHALLENGE_MS, RECOVERY_MS, failoverAfterMsOf, restartGraceMsOf } from '../timing.ts';
import type { Scene, Strike, Strikes } from './scene.ts';

/** After the store's faults, a request may still hang, and the archiver may wait before it retries. */
const ARCHIVED_MS = 90_000;
/** The primary stores its position in the arbiter within this time. */
const RECORDED_MS = 12_000;

export const RESTARTS = {
  'primary-restarts': (scene) => {
    scene.primary.crash('kill');
    return scene.anyPrimary();
  },
  'all-restart': (scene) => {
    for (const machine of scene.world.machines) machine.crash('power-cut');
    return scene.anyPrimary(2 * CHALLENGE_MS);
  },
  'primary-restarts-alone': (scene) => {
    scene.primary.crash('power-cut');
    const end = holdDown(scene.replicas, 'power-cut');
    return { ...scene.noTakeover(restartGraceMsOf(scene.world) + CHALLENGE_MS), end };
  },
  'primary-restarts-beside-a-full-arbiter': async (scene) => {
    const end = scene.arbiter.beginTrouble('full');
    await scene.primary.stop();
    return { ...scene.noTakeover(RECOVERY_MS), end };
  },
  'replica-restarts-as-the-primary-dies': async (scene) => {
    const { world, primary, replica } = scene;
    const letClientsIn = await scene.silenceClients();
    const release = holdDown([replica], 'kill');
    await world.sleep(0.7 * failoverAfterMsOf(world));
    const end = holdDown([primary], 'kill');
    release();
    letClientsIn();
    await world.sleep(RECOVERY_MS);
    // A restarted holder that is alone needs an operator, but no force.
    if (scene.replicas.length === 1) await scene.promote(replica);
    return { ...scene.takeover(), end };
  },
  'primary-rolled-back': async (scene) => {
    await rollBack(scene, scene.primary, await outdatedSnapshot(scene, scene.primary));
    return scene.takeover(RECOVERY_MS);
  },
  'primary-rolled-back-boots-first': async (scene) => {
    const awayMs = (0.3 + 0.5 * scene.random.uniform()) * restartGraceMsOf(scene.world);
    return await bootFirst(scene, await outdatedSnapshot(scene, scene.primary), awayMs);
  },
  'primary-rolled-back-by-one-group': async (scene) => {
    const letClientsIn = await scene.silenceClients();
    const snapshot = scene.primary.snapshot();
    await scene.write();
    await bootFirst(scene, snapshot, 0);
    letClientsIn();
    return scene.anyPrimary(2 * CHALLENGE_MS);
  },
  'primary-rolled-back-behind-the-archive': async (scene) => {
    const { world, primary } = scene;
    const snapshot = await outdatedSnapshot(scene, primary);
    const letClientsIn = await scene.silenceClients();
    await world.within(ARCHIVED_MS, () => {
      const { archive, positions } = primary.node!.report.status();
      return archive?.position === positions.durable;
    });
    letClientsIn();
    return await bootFirst(scene, snapshot, restartGraceMsOf(world) + CHALLENGE_MS);
  },
  'primary-rolled-back-behind-the-record': async (scene) => {
    const snapshot = await outdatedSnapshot(scene, scene.primary);
    await scene.world.sleep(RECORDED_MS);
    return await bootFirst(scene, snapshot, restartGraceMsOf(scene.world) + CHALLENGE_MS);
  },
  'primary-rolled-back-to-a-replica': async (scene) => {
    const { replica } = scene;
    await rollBack(scene, replica, await snapshotBeforeSwitchover(scene, replica));
    // The node starts as a replica, so it may fetch what it lost from another holder, and then take over.
    // If it leads without the write after its snapshot, the judges find that write lost.
    return scene.anyPrimary(RECOVERY_MS);
  },
  'replica-rolled-back': async (scene) => {
    await rollBack(scene, scene.replica, await outdatedSnapshot(scene, scene.replica));
    return scene.noTakeover();
  },
  'replica-rolled-back-to-a-primary': async (scene) => {
    await rollBack(scene, scene.primary, await snapshotBeforeSwitchover(scene, scene.primary));
    return { ...scene.noTakeover(), leaders: [scene.replica] };
  },
  'primary-cloned': (scene) => ({
    ...scene.noTakeover(),
    aftermathMs: restartGraceMsOf(scene.world) + CHALLENGE_MS,
    end: cloneOntoIsland(scene.world, [scene.primary]),
  }),
  'all-cloned': (scene) => ({
    ...scene.noTakeover(),
    aftermathMs: 3 * CHALLENGE_MS,
    end: cloneOntoIsland(scene.world, scene.world.machines),
  }),
  'old-primary-names-another-arbiter': async (scene) => {
    const { world, primary, replicas } = scene;
    const join = cutLinks(world, primary, [...replicas.map(({ url }) => url), ARBITER_URL]);
    const end = allOf(editArbiterUrl(primary), join);
    await world.sleep(CHALLENGE_MS);
    // If the old primary acknowledges this write, the judges find it lost.
    await scene.write(primary);
    return { ...scene.takeover(), end };
  },
  'preferred-replica-takes-over': async (scene) => {
    const { replica } = scene;
    await restartWithPriority(scene, replica, 9);
    // The priority decides only between equal logs.
    const letClientsIn = await scene.silenceClients();
    const end = allOf(holdDown([scene.primary], 'kill'), letClientsIn);
    return { ...scene.takeover(), leaders: [replica], end };
  },
  'replicas-have-priority-zero': async (scene) => {
    const { world, primary, replicas } = scene;
    for (const replica of replicas) await restartWithPriority(scene, replica, 0);
    // A silent address in `peers` would be a second fault: a primary waits 1.5 s for it at each start.
    world.correctAddresses();
    const release = holdDown([primary], 'kill');
    await world.sleep(scene.takeover().boundMs);
    release();
    const end = (): void => {
      for (const replica of replicas) replica.crash('kill');
    };
    return { ...scene.noTakeover(), end };
  },
} satisfies Strikes;

/** Returns a snapshot of the machine that lacks two acknowledged groups. A primary could fetch a single one back. */
async function outdatedSnapshot(scene: Scene, machine: SimulatedMachine): Promise<DiskImage> {
  const snapshot = machine.snapshot();
  await scene.write();
  await scene.write();
  await scene.world.sleep(scene.random.below(RECOVERY_MS));
  return snapshot;
}

/** Makes the scene's replica the primary, and returns a snapshot of the machine from before that. */
async function snapshotBeforeSwitchover(scene: Scene, machine: SimulatedMachine): Promise<DiskImage> {
  const snapshot = machine.snapshot();
  await scene.promote(scene.replica);
  await scene.world.sleep(RECOVERY_MS);
  await scene.untilHealthy();
  await scene.write(scene.replica);
  return snapshot;
}

async function rollBack(
  { world, random }: Scene,
  machine: SimulatedMachine,
  snapshot: DiskImage,
): Promise<void> {
  const release = holdDown([machine], random.pick(['kill', 'power-cut'] as const));
  await setBack(world, machine, snapshot);
  await world.sleep(random.below(RECOVERY_MS));
  release();
}

/** All machines lose power. The primary boots on the snapshot, and the replicas boot `awayMs` later. */
async function bootFirst(scene: Scene, snapshot: DiskImage, awayMs: number): Promise<Strike> {
  const release = holdDown(scene.replicas, 'power-cut');
  await rollBack(scene, scene.primary, snapshot);
  await scene.world.sleep(awayMs);
  release();
  return scene.takeover(2 * CHALLENGE_MS);
}

/** The priority lasts until the replica's next restart. */
export async function restartWithPriority(
  { world }: Scene,
  replica: SimulatedMachine,
  priority: number,
): Promise<void> {
  replica.failoverPriority = priority;
  replica.crash('kill');
  await world.sleep(3 * RECOVERY_MS);
  replica.failoverPriority = undefined;
}
