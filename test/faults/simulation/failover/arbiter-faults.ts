/** The faults that only worlds with an arbiter have. Each of them ends by itself. */
import { unreachable } from '../../../../lib/base/errors.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { ArbiterFaultName } from '../plan.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { isHealthy } from './health.ts';
import { cloneOntoIsland } from './island.ts';
import {
  cutLinks,
  cutOff,
  editArbiterUrl,
  holdDown,
  moveSitesApart,
  setBack,
  slowSyncs,
  stall,
} from './machine-faults.ts';
import { restartGraceMsOf } from './timing.ts';
import { ARBITER_URL, type ArbiterTrouble, type SimulatedArbiter } from './simulated-arbiter.ts';

/** Some faults end before a replica takes over, some during the takeover, and some long after it. */
const DURATIONS_MS = [1_500, 4_000, 10_000] as const;
/** A trapped swap is applied at once, while its caller restarts, or when the caller runs again. */
const HELD_SWAP_MS = [0, 1_500, 5_000] as const;
/** A replica that was killed is usually a holder again after this long. */
const REJOIN_MS = 2_500;
const CLONE_MS = 15_000;
/** All other faults have ended after this many graces. */
const GRACE_RESTARTS_MAX = 6;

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
      case 'arbiter-full':
        return await this.#trouble('full');
      case 'arbiter-url-edited':
        return await this.#during(editArbiterUrl(machine));
      case 'machine-rolled-back':
        return await this.#rollBack(machine);
      case 'cloned':
        return await this.#clone();
      case 'stalls':
        return await stall(this.#world, machine, this.#durationMs());
      case 'slow-syncs':
        return await this.#during(slowSyncs(machine));
      case 'no-block-left':
        return await this.#during(machine.fillDisk());
      case 'distant-sites':
        return await this.#during(moveSitesApart(this.#world));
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
    await setBack(world, replica, older);
    releaseReplica();
    await this.#during(releasePrimary);
  }

  /** Puts a machine back to a snapshot, whatever its role was and is. It may boot before the others. */
  async #rollBack(machine: SimulatedMachine): Promise<void> {
    const world = this.#world;
    if (machine.node === undefined) return;
    const snapshot = machine.snapshot();
    await world.sleep(this.#durationMs());
    // Nothing can save the writes that only this machine has.
    if (!(await world.within(REJOIN_MS, () => isHealthy(world))) || !world.claimDisk(machine)) return;
    const others = world.machines.filter((each) => each !== machine && !each.isHeldDown);
    const release = holdDown([machine], 'power-cut');
    const releaseOthers = holdDown(this.#random.chance(0.5) ? others : [], 'power-cut');
    await setBack(world, machine, snapshot);
    release();
    await Promise.all([this.#during(releaseOthers), this.#keepWithinGrace(machine)]);
  }

  /**
   * A rollback may go unnoticed if other faults keep the holders away beyond the grace. So the machine
   * restarts before its grace ends, until it has met them.
   */
  async #keepWithinGrace(machine: SimulatedMachine): Promise<void> {
    const world = this.#world;
    const hasMetOthers = (): boolean =>
      !['starting', 'proving', undefined].includes(machine.node?.report.status().state);
    for (let restarts = 0; restarts < GRACE_RESTARTS_MAX; restarts += 1) {
      if (await world.within(0.9 * restartGraceMsOf(world), hasMetOthers)) return;
      machine.crash('kill');
    }
  }

  /**
   * Clones the primary, or all machines. Nothing can tell a clone from its original once that is silent. So
   * the clones run only while the primary can object.
   */
  async #clone(): Promise<void> {
    const world = this.#world;
    const { primary } = this.#arbiter;
    if (primary === undefined || !isHealthy(world)) return;
    const turnOff = cloneOntoIsland(world, this.#random.pick([[primary], world.machines]));
    await world.within(CLONE_MS, () => primary.node?.role !== 'primary' || !this.#arbiter.serves(primary));
    turnOff();
  }

  #trouble(trouble: ArbiterTrouble): Promise<void> {
    return this.#during(this.#arbiter.beginTrouble(trouble));
  }

  /** Lets a fault last for a while, then calls `end`. */
  async #during(end: () => void): Promise<void> {
    await this.#world.sleep(this.#durationMs());
    end();
  }

  #durationMs(): number {
    return this.#random.pick(DURATIONS_MS) * (0.3 + this.#random.uniform());
  }

  #heldSwapMs(): number {
    return this.#random.pick(HELD_SWAP_MS) * this.#random.uniform();
  }
}
