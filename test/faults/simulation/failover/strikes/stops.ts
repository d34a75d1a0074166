/** Drills in which the primary is told to stop while no replica is ready to succeed it. */
import { holdDown } from '../machine-faults.ts';
import { RECOVERY_MS } from '../timing.ts';
import type { Scene, Strike, Strikes } from './scene.ts';

export const STOPS = {
  'primary-stopped-as-its-replicas-stall': async (scene) => {
    for (const replica of scene.replicas) replica.freeze();
    const strike = await stopPrimary(scene);
    for (const replica of scene.replicas) replica.thaw();
    return strike;
  },
  'primary-stopped-as-its-replicas-return': async (scene) => {
    const { world, arbiter, replicas } = scene;
    const release = holdDown(replicas, 'kill');
    await world.within(
      2 * RECOVERY_MS,
      async () => (await scene.write()) && arbiter.record!.holders.length === 1,
    );
    release();
    await world.within(RECOVERY_MS, () => replicas.every(({ node }) => node !== undefined));
    return await stopPrimary(scene);
  },
} satisfies Strikes;

/** Stops the primary for good, and expects a replica to lead. */
async function stopPrimary(scene: Scene): Promise<Strike> {
  const { primary } = scene;
  primary.isHeldDown = true;
  await primary.stop();
  return { ...scene.takeover(RECOVERY_MS), end: () => primary.release() };
}
