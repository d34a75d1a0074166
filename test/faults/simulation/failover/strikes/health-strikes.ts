/** Drills in which a machine or a link works badly, but is not gone. */
import { MIB } from '../../../../../lib/base/limits.ts';
import { allOf, cutLinks, holdDown, moveSitesApart, slowSyncs, stall } from '../machine-faults.ts';
import { ARBITER_URL } from '../simulated-arbiter.ts';
import { RECOVERY_MS, failoverAfterMsOf } from '../timing.ts';
import type { Scene, Strike, Strikes } from './scene.ts';

/** A primary notices within this time that its disk is full or hangs, or that its writes are stalled. */
const NOTICED_MS = 3_000;
/** A primary notices slow syncs, and ends its epoch on that disk, within this time. */
const SLOW_HANDOVER_MS = 15_000;
/** A write takes several syncs on each node, and waits for the group before it. */
const SLOW_WRITE_MS = 15_000;
/** A switchover asks every address that the target knows, and waits this long for one that a machine has left. */
const SILENT_ADDRESS_MS = 1_600;
const ARBITER_TIMEOUT_MS = 3_000;
const WRITE_INTERVAL_MS = 400;
const STALLS_MS = 8_000;
/** Leases adapt to a slow link within 10 s. A replica that was late then has to keep up for 5 s. */
const ADAPTATION_MS = 22_000;

export const HEALTH_STRIKES = {
  'primary-disk-hangs': (scene) => ({
    ...scene.takeover(NOTICED_MS),
    end: allOf(scene.primary.hangDisk(), keepWriting(scene)),
  }),
  'primary-disk-hangs-before-a-local-write': async (scene) => {
    await scene.write();
    const end = scene.primary.hangDisk();
    void scene.world.probe(scene.primary, 'local', RECOVERY_MS);
    return { ...scene.takeover(NOTICED_MS), end };
  },
  'primary-fails-during-a-switchover': async (scene) => {
    const { world, primary, replica } = scene;
    const mendDisk = primary.hangDisk();
    void scene.promote(replica);
    await world.within(RECOVERY_MS, () => primary.node?.report.status().state === 'handing-over');
    const fault = scene.random.pick(['none', 'kill', 'power-cut'] as const);
    if (fault === 'none') return { ...scene.takeover(NOTICED_MS), end: mendDisk };
    return { ...scene.takeover(), end: allOf(mendDisk, holdDown([primary], fault)) };
  },
  'primary-stalls-and-dies': async (scene) => {
    const { world, arbiter } = scene;
    const { record } = arbiter;
    const stopWriting = keepWriting(scene);
    await stall(world, scene.primary, STALLS_MS * (0.5 + scene.random.uniform()));
    stopWriting();
    if (arbiter.record !== record) {
      world.violate('holder-dropped', 'the stalls of the primary have changed the record');
    }
    return { ...scene.takeover(), end: holdDown([scene.primary], 'kill') };
  },
  'replica-disk-hangs': (scene) => ({
    ...scene.noTakeover(failoverAfterMsOf(scene.world)),
    end: scene.replica.hangDisk(),
  }),
  'replica-disk-full': (scene) => ({
    ...scene.noTakeover(failoverAfterMsOf(scene.world)),
    end: scene.replica.fillDisk(),
  }),
  'all-disks-full': async (scene) =>
    outlast(scene, await fillPrimaryDisk(scene), ...scene.replicas.map((replica) => replica.fillDisk())),
  'primary-disk-full-and-the-others-nearly': async (scene) => {
    for (const { disk } of scene.replicas) disk.setCapacity(disk.usedBytes + 32 * MIB);
    const cures = scene.replicas.map((replica) => () => replica.mendDisk());
    return outlast(scene, await fillPrimaryDisk(scene), ...cures);
  },
  'all-disks-slow': (scene) => outlast(scene, ...scene.world.machines.map(slowSyncs)),
  'primary-disk-and-arbiter-full': async (scene) =>
    outlast(scene, await fillPrimaryDisk(scene), scene.arbiter.beginTrouble('full')),
  'primary-dies-at-a-distant-site': async (scene) => {
    const { world, primary } = scene;
    const moveTogether = moveSitesApart(world);
    await world.sleep(ADAPTATION_MS);
    const end = allOf(holdDown([primary], 'power-cut'), moveTogether);
    return { ...scene.takeover(2 * RECOVERY_MS), writeMs: 2 * RECOVERY_MS, end };
  },
  // Clients read on the one replica that has the last write. The positions that they get have to survive.
  'last-write-reaches-one-replica': async (scene) => {
    const { world, primary, replica } = scene;
    const otherUrls = scene.replicas.filter((each) => each !== replica).map(({ url }) => url);
    const join = cutLinks(world, primary, [...otherUrls, ARBITER_URL]);
    void scene.write();
    await world.sleep(300);
    const release = holdDown([primary], 'power-cut');
    replica.freeze();
    return { ...scene.takeover(RECOVERY_MS), end: allOf(release, join, () => replica.thaw()) };
  },
} satisfies Strikes;

/** In these drills the primary has to hand over. After a handover, none follows for minutes. */
export const HANDOVERS = {
  // The switchover fails on a disk without any room, and only then does the takeover begin.
  'primary-disk-full': async (scene) => ({
    ...scene.takeover(NOTICED_MS + ((scene.world.plan.moves ?? 0) > 0 ? SILENT_ADDRESS_MS : 0)),
    end: allOf(await fillPrimaryDisk(scene), keepWriting(scene)),
  }),
  'primary-disk-slow': (scene) => ({
    ...scene.takeover(SLOW_HANDOVER_MS),
    writeMs: SLOW_WRITE_MS,
    end: allOf(slowSyncs(scene.primary), keepWriting(scene)),
  }),
  'primary-loses-the-arbiter-and-a-replica': (scene) => {
    const { world, primary, replica } = scene;
    const end = allOf(
      cutLinks(world, primary, [ARBITER_URL]),
      holdDown([replica], 'kill'),
      keepWriting(scene),
    );
    return { ...scene.takeover(ARBITER_TIMEOUT_MS + NOTICED_MS), end };
  },
  'each-primary-gets-a-slow-disk': async (scene) => {
    const { world, arbiter, primary } = scene;
    const stopWriting = keepWriting(scene);
    const cure = slowSyncs(primary);
    await world.within(scene.takeover(SLOW_HANDOVER_MS).boundMs, () => arbiter.primary !== primary);
    cure();
    await scene.untilHealthy();
    const successor = arbiter.primary!;
    const strike = await outlast(scene, slowSyncs(successor), stopWriting);
    return { ...strike, leaders: scene.replicas };
  },
} satisfies Strikes;

/**
 * Lets the primary's space run low, and then refuses even writes into allocated blocks. Without that warning,
 * the primary would end, as in the drill `primary-disk-refuses-a-streamed-group`.
 */
async function fillPrimaryDisk({ world, primary }: Scene): Promise<() => void> {
  primary.disk.setCapacity(primary.disk.usedBytes + 32 * MIB);
  await world.sleep(NOTICED_MS);
  return primary.fillDisk();
}

/** Lets faults last that no change of the primary can help, and requires that none happens. */
async function outlast(scene: Scene, ...cures: readonly (() => void)[]): Promise<Strike> {
  const { world } = scene;
  const epochCount = world.promotions.length;
  const end = allOf(...cures, keepWriting(scene));
  await world.sleep(SLOW_HANDOVER_MS);
  if (world.promotions.length > epochCount) {
    world.violate('needless-handover', `the primary has changed, to no avail:\n${world.describe()}`);
  }
  end();
  // A replica may notice its cure before the primary does, and then rightly gets the role.
  await world.sleep(NOTICED_MS);
  return scene.anyPrimary();
}

/** Writes to the current primary until the returned function is called. An idle node notices no fault. */
function keepWriting(scene: Scene): () => void {
  const { world, arbiter } = scene;
  const write = (): void => {
    void scene.write(arbiter.primary);
    timer = world.clock.setTimer(WRITE_INTERVAL_MS, write);
  };
  let timer = world.clock.setTimer(0, write);
  return () => timer.cancel();
}
