/** Drills in which a machine, a link or the arbiter is plainly gone. */
import type { SimulatedMachine } from '../../simulated-machine.ts';
import { allOf, cutLinks, cutOff, holdDown, setBack } from '../machine-faults.ts';
import { ARBITER_URL } from '../simulated-arbiter.ts';
import { RECOVERY_MS } from '../timing.ts';
import type { Scene, Strikes } from './scene.ts';

/** This long after a takeover, the old primary has given up on a swap without an answer, and on its reads. */
const SWAP_GIVEN_UP_MS = 12_000;
const SLOW_SWAP_MS = 500;

export const OUTAGES = {
  'primary-killed': (scene) => ({ ...scene.takeover(), end: holdDown([scene.primary], 'kill') }),
  'primary-loses-power': (scene) => ({ ...scene.takeover(), end: holdDown([scene.primary], 'power-cut') }),
  'primary-frozen': (scene) => {
    scene.primary.freeze();
    return { ...scene.takeover(), end: () => scene.primary.thaw() };
  },
  'primary-cut-off': (scene) => ({ ...scene.takeover(), end: cutOff(scene.world, scene.primary) }),
  'primary-stopped': async (scene) => {
    const { primary } = scene;
    primary.isHeldDown = true;
    await primary.stop();
    return { ...scene.takeover(), boundMs: RECOVERY_MS, end: () => primary.release() };
  },
  'primary-emptied': async (scene) => {
    await empty(scene, scene.primary);
    return scene.takeover();
  },
  'primary-cut-off-as-it-adds-a-holder': async (scene) => {
    await untilAdding(scene);
    return { ...scene.takeover(), aftermathMs: SWAP_GIVEN_UP_MS, end: cutOff(scene.world, scene.primary) };
  },
  'primary-restarts-as-it-adds-a-holder': async (scene) => {
    await untilAdding(scene);
    scene.primary.crash('kill');
    return { ...scene.takeover(), aftermathMs: RECOVERY_MS, end: leaveArbiterToReplica(scene) };
  },
  'primary-returns-during-the-takeover': (scene) => ({
    ...scene.takeover(RECOVERY_MS),
    end: cutOffButForTheSwap(scene),
  }),
  'one-replica-left': (scene) => ({
    ...scene.takeover(RECOVERY_MS),
    end: holdDown(scene.allBut(scene.replica), 'power-cut'),
  }),
  'one-replica-reaches-the-arbiter': (scene) => ({ ...scene.takeover(), end: leaveArbiterToReplica(scene) }),
  'replica-killed': (scene) => ({ ...scene.noTakeover(), end: holdDown([scene.replica], 'kill') }),
  'replica-emptied': async (scene) => {
    await empty(scene, scene.replica);
    return scene.noTakeover();
  },
  'replicas-unreachable': (scene) => {
    const urls = scene.replicas.map(({ url }) => url);
    return { ...scene.noTakeover(), end: cutLinks(scene.world, scene.primary, urls) };
  },
  'arbiter-away': (scene) => ({
    ...scene.noTakeover(),
    end: scene.arbiter.beginTrouble(scene.random.pick(['refusing', 'silent', 'full'])),
  }),
  'arbiter-wiped': (scene) => {
    scene.arbiter.restore(null);
    return scene.noTakeover();
  },
} satisfies Strikes;

/** Restarts a machine at once on an empty disk, as a scheduler does with a pod that has lost its volume. */
async function empty({ world }: Scene, machine: SimulatedMachine): Promise<void> {
  const release = holdDown([machine], 'kill');
  await setBack(world, machine, undefined);
  release();
}

/** Restarts a replica. Resolves when the swap that makes it a holder again is about to be applied. */
async function untilAdding(scene: Scene): Promise<void> {
  const release = holdDown([scene.replica], 'kill');
  // The primary drops a silent holder when a write waits for it.
  await Promise.all([scene.write(), scene.world.sleep(RECOVERY_MS)]);
  await new Promise<void>((resolve) => {
    scene.arbiter.trapNextSwap(() => {
      // A restarted holder may take over alone only once it has exchanged states with the primary.
      scene.world.clock.setTimer(SLOW_SWAP_MS, resolve);
      return SLOW_SWAP_MS;
    });
    release();
  });
}

/** Cuts all other machines off from the scene's replica and from the arbiter, but not from each other. */
function leaveArbiterToReplica(scene: Scene): () => void {
  const { world, replica } = scene;
  return allOf(...scene.allBut(replica).map((other) => cutLinks(world, other, [replica.url, ARBITER_URL])));
}

/** Cuts the primary off, but lets it renew its leases while its successor's swap is under way. */
function cutOffButForTheSwap({ world, arbiter, primary, replicas }: Scene): () => void {
  const replicaUrls = replicas.map(({ url }) => url);
  const end = cutOff(world, primary);
  arbiter.trapNextSwap(() => {
    for (const url of replicaUrls) world.network.join(primary.url, url);
    world.clock.setTimer(SLOW_SWAP_MS, () => cutLinks(world, primary, replicaUrls));
    return SLOW_SWAP_MS;
  });
  return end;
}
