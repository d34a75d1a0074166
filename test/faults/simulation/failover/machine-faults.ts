/** The faults of machines that drills and the nemesis share. A fault that lasts returns its cure. */
import type { DiskImage, SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { ARBITER_URL } from './simulated-arbiter.ts';

/** The longer stall outlasts a lease. */
const STALLS_MS = [250, 700] as const;
const BETWEEN_STALLS_MS = 100;
const SLOW_SYNC_MS = 700;
/** Each is half of a round trip: between two continents, and over a satellite. */
const SITE_DISTANCES_MS = [130, 300] as const;

/** Cuts a machine off from the other nodes and the arbiter, but not from clients. Returns the cure. */
export function cutOff(world: World, machine: SimulatedMachine): () => void {
  const others = world.machines.filter((each) => each !== machine).map(({ url }) => url);
  return cutLinks(world, machine, [...others, ARBITER_URL]);
}

/** Lets nothing pass between a machine and the given addresses. Returns the function that joins them. */
export function cutLinks(
  { network }: World,
  { url }: SimulatedMachine,
  others: readonly string[],
): () => void {
  for (const other of others) network.partition(url, other);
  return () => {
    for (const other of others) network.join(url, other);
  };
}

/** Crashes the machines, and returns the function that lets them start again. */
export function holdDown(machines: readonly SimulatedMachine[], kind: 'kill' | 'power-cut'): () => void {
  for (const machine of machines) {
    machine.isHeldDown = true;
    machine.crash(kind);
  }
  return () => {
    for (const machine of machines) machine.release();
  };
}

/** Gives a machine that is held down an older disk, or an empty one. */
export async function setBack(
  world: World,
  machine: SimulatedMachine,
  older: DiskImage | undefined,
): Promise<void> {
  await world.sleep(100);
  world.loseDisk(machine);
  machine.replaceDisk(older);
  if (older !== undefined) world.counters.rollbacks += 1;
  world.trace.event('nemesis', `${machine.name} starts on an ${older ? 'older' : 'empty'} disk`);
}

/** Freezes a process again and again, as a machine does that runs out of memory. */
export async function stall(world: World, machine: SimulatedMachine, forMs: number): Promise<void> {
  for (const endMs = world.clock.monotonicMs() + forMs; world.clock.monotonicMs() < endMs;) {
    machine.freeze();
    await world.sleep(world.random.pick(STALLS_MS));
    machine.thaw();
    await world.sleep(BETWEEN_STALLS_MS);
  }
}

export function slowSyncs(machine: SimulatedMachine): () => void {
  machine.syncDelayMs = SLOW_SYNC_MS;
  return () => {
    machine.syncDelayMs = 0;
  };
}

export function moveSitesApart(world: World): () => void {
  const distanceMs = world.random.pick(SITE_DISTANCES_MS);
  world.network.distanceMs = () => distanceMs;
  return () => {
    world.network.distanceMs = () => 0;
  };
}

/** Restarts a machine with another spelling of the arbiter's URL. The cure restarts it with the old one. */
export function editArbiterUrl(machine: SimulatedMachine): () => void {
  const restart = (isEdited: boolean): void => {
    machine.isArbiterUrlEdited = isEdited;
    machine.crash('kill');
  };
  restart(true);
  return () => restart(false);
}

/** Returns one cure for several faults. */
export function allOf(...cures: readonly (() => void)[]): () => void {
  return () => {
    for (const cure of cures) cure();
  };
}
