/** The faults that only worlds with an arbiter have. Each of them ends by itself. */
import { unreachable } from '../../../lib/base/errors.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { ArbiterFaultName } from '../plan.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { ARBITER_URL, type ArbiterTrouble, type SimulatedArbiter } from './simulated-arbiter.ts';

/** Some faults end before a replica takes over, some during the takeover, and some long after it. */
const DURATIONS_MS = [1_500, 4_000, 10_000] as const;
/** A trapped swap is applied at once, while its caller restarts, or when the caller runs again. */
const HELD_SWAP_MS = [0, 1_500, 5_000] as const;
/** A replica that was killed is usually a holder again after this long. */
const REJOIN_MS = 2_500;

export class ArbiterFaults {
  readonly #world: World;
  readonly #arbiter: SimulatedArbiter;
  readonly #random: SeededRandom;
  /** The faults that traps have started. They begin after `carryOut` has returned. */
  readonly #sprung: Promise<void>[] = [];

  constructor(world: World, arbiter: SimulatedArbiter) {
    this.#world = world;
    this.#arbiter = arbiter;
    this.#random = world.random.fork();
  }

  async carryOut(fault: ArbiterFaultName, machine: SimulatedMachine): Promise<void> {
    switch (fault) {
      case 'arbiter-away':
        return await this.#trouble(this.#random.pick(['refusing', 'silent'] as const));
      case 'arbiter-slow':
        return await this.#trouble('slow');
      case 'arbiter-flaky':
        return await this.#trouble('flaky');
      case 'arbiter-wiped':
        return this.#arbiter.restore(null);
      case 'arbiter-cut':
        return await this.#during(cutLinks(this.#world, machine, [ARBITER_URL]));
      case 'cut-off':
        return await this.#during(cutOff(this.#world, machine));
      case 'hung-disk':
        return await this.#during(machine.hangDisk());
      case 'crash-at-swap':
        return this.#arbiter.trapNextSwap((caller) => {
          caller.crash(this.#random.pick(['kill', 'power-cut'] as const));
          // A machine may come up before its network does.
          if (this.#random.chance(0.5)) this.#sprung.push(this.#during(cutOff(this.#world, caller)));
          return this.#heldSwapMs();
        });
      case 'freeze-at-swap':
        return this.#arbiter.trapNextSwap((caller) => {
          caller.freeze();
          this.#sprung.push(this.#during(() => caller.thaw()));
          return this.#heldSwapMs();
        });
      case 'cut-off-at-swap':
        return this.#arbiter.trapNextSwap((caller) => {
          this.#sprung.push(this.#during(cutOff(this.#world, caller)));
          return this.#heldSwapMs();
        });
      case 'holder-set-back':
        return await this.#setBack(machine);
      default:
        return unreachable(fault);
    }
  }

  /** Removes the remaining traps, and waits for the end of the faults that traps have started. */
  async finish(): Promise<void> {
    this.#arbiter.heal();
    await Promise.all(this.#sprung);
  }

  /** A replica and the primary go down together. The replica is back first, on an older or an empty disk. */
  async #setBack(replica: SimulatedMachine): Promise<void> {
    const world = this.#world;
    if (replica.node?.role !== 'replica' || !world.claimDisk(replica)) return;
    const older = this.#random.chance(0.7) ? replica.crashForImage() : undefined;
    await world.sleep(REJOIN_MS);
    const { primary } = this.#arbiter;
    if (primary === undefined || primary === replica || primary.isHeldDown || replica.isHeldDown) return;
    const releasePrimary = holdDown([primary], 'power-cut');
    const releaseReplica = holdDown([replica], 'power-cut');
    await world.sleep(100);
    world.loseDisk(replica);
    replica.replaceDisk(older);
    world.trace.event('nemesis', `${replica.name} starts on an ${older ? 'older' : 'empty'} disk`);
    releaseReplica();
    await this.#during(releasePrimary);
  }

  #trouble(trouble: ArbiterTrouble): Promise<void> {
    return this.#during(this.#arbiter.beginTrouble(trouble));
  }

  /** Lets a fault last for a while, then calls `end`. */
  async #during(end: () => void): Promise<void> {
    await this.#world.sleep(this.#random.pick(DURATIONS_MS) * (0.3 + this.#random.uniform()));
    end();
  }

  #heldSwapMs(): number {
    return this.#random.pick(HELD_SWAP_MS) * this.#random.uniform();
  }
}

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
