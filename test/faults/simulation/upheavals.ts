/**
 * What people do to machines on purpose, beside all faults: a machine comes back at another address, a
 * replica is told to follow another node, a replica is emptied and its old disk comes back later, or is
 * seeded with a copy of another node's files. Each kind has a stream of chance of its own: where a plan asks
 * for none of it, all else is drawn as if this did not exist.
 */
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { Operators } from './operators.ts';
import type { SimulatedMachine } from './simulated-machine.ts';
import type { World } from './world.ts';

/** At most, before the next of its kind. */
const PAUSE_MS = 5_000;
/**
 * So long, at most, until somebody forgets the node that a machine was before it was emptied, and again until
 * its old disk comes back.
 */
const ABSENCE_MS = 3_000;

export class Upheavals {
  readonly #world: World;
  readonly #operators: Operators;
  readonly #moveRandom: SeededRandom;
  readonly #followRandom: SeededRandom;
  readonly #emptyRandom: SeededRandom;
  readonly #copyRandom: SeededRandom;

  constructor(world: World, operators: Operators) {
    this.#world = world;
    this.#operators = operators;
    this.#moveRandom = world.upheavalRandom.fork();
    this.#followRandom = world.upheavalRandom.fork();
    this.#emptyRandom = world.upheavalRandom.fork();
    this.#copyRandom = world.upheavalRandom.fork();
  }

  /** Resolves when the last one has had its time. */
  async run(mayGoOn: () => boolean): Promise<void> {
    const { moves = 0, redirections = 0, emptyings = 0, copies = 0 } = this.#world.plan;
    await Promise.all([
      this.#repeat(moves, this.#moveRandom, mayGoOn, () => this.#move()),
      this.#repeat(redirections, this.#followRandom, mayGoOn, () => this.#redirect()),
      this.#repeat(emptyings, this.#emptyRandom, mayGoOn, () => this.#empty()),
      this.#repeat(copies, this.#copyRandom, mayGoOn, () => this.#copy()),
    ]);
  }

  async #repeat(
    times: number,
    random: SeededRandom,
    mayGoOn: () => boolean,
    work: () => Promise<void>,
  ): Promise<void> {
    for (let done = 0; done < times; done += 1) {
      await this.#world.sleep(random.below(PAUSE_MS));
      if (!mayGoOn()) return;
      const end = this.#world.disturb();
      await work();
      end();
    }
  }

  /** Nobody is at the old address any more: connections there are refused, or come to nothing. */
  async #move(): Promise<void> {
    const { machines, trace } = this.#world;
    const random = this.#moveRandom;
    const machine = random.pick(machines);
    await this.#whileDown(machine, random, async () => {
      const before = machine.url;
      machine.move();
      trace.event('operator', `moves ${machine.name} from ${before} to ${machine.url}`);
      // Else the other files say it when somebody has to look at them.
      if (random.chance(0.5)) this.#world.correctAddresses();
    });
  }

  /** Whom it is told to follow may be a replica, or may follow it. */
  async #redirect(): Promise<void> {
    const { machines, trace } = this.#world;
    const random = this.#followRandom;
    const replicas = machines.filter((machine) => machine.node?.role === 'replica');
    if (replicas.length === 0) return;
    const machine = random.pick(replicas);
    const upstream = random.pick(machines.filter((each) => each !== machine));
    await this.#whileDown(machine, random, async () => {
      machine.config = { ...machine.config, follow: upstream.url };
      trace.event('operator', `tells ${machine.name} to follow ${upstream.name}`);
    });
  }

  /** Either somebody says that the old node is gone for good, and it is, or its disk is found again. */
  async #empty(): Promise<void> {
    const world = this.#world;
    const random = this.#emptyRandom;
    const replicas = world.machines.filter(
      (machine) => machine.node?.role === 'replica' && world.mayLoseDisk(machine),
    );
    if (replicas.length === 0) return;
    const machine = random.pick(replicas);
    if (!world.claimDisk(machine)) return;
    const formerId = machine.nodeId;
    let own: ReturnType<SimulatedMachine['replaceDisk']> | undefined;
    await this.#whileDown(machine, random, async () => {
      world.loseDisk(machine);
      own = machine.replaceDisk(undefined);
      world.trace.event('operator', `empties ${machine.name}`);
    });
    if (own === undefined) return;
    await world.sleep(random.below(ABSENCE_MS));
    const primary = world.machines.find((each) => each.node?.report.status().state === 'primary');
    if (primary !== undefined && formerId !== undefined && random.chance(0.4)) {
      await this.#operators.forget(primary, formerId);
    }
    await world.sleep(random.below(ABSENCE_MS));
    if (formerId === undefined || world.forgotten.has(formerId) || !world.claimDisk(machine)) return;
    await this.#whileDown(machine, random, async () => {
      world.loseDisk(machine);
      machine.replaceDisk(own);
      world.noteReturn(machine);
      world.trace.event('operator', `gives ${machine.name} its old disk again`);
    });
  }

  /** The copy may be of a primary, or of a node that has changed its role since. */
  async #copy(): Promise<void> {
    const world = this.#world;
    const random = this.#copyRandom;
    const primary = world.machines.find((each) => each.node?.report.status().state === 'primary');
    const replicas = world.machines.filter(
      (machine) => machine.node?.role === 'replica' && world.mayLoseDisk(machine),
    );
    if (primary === undefined || replicas.length === 0) return;
    const machine = random.pick(replicas);
    const originals = world.machines.filter((each) => each !== machine && each.images.length > 0);
    if (originals.length === 0 || !world.claimDisk(machine)) return;
    const original = random.pick(originals);
    await this.#whileDown(machine, random, async () => {
      world.loseDisk(machine);
      machine.config = { ...machine.config, follow: primary.url };
      machine.replaceDisk(machine.copyOf(original.images.shift()!));
      world.trace.event(
        'operator',
        `seeds ${machine.name} with the files of ${original.name}, and tells it to follow ${primary.name}`,
      );
    });
  }

  async #whileDown(
    machine: SimulatedMachine,
    random: SeededRandom,
    work: () => Promise<void>,
  ): Promise<void> {
    if (machine.isHeldDown) return;
    machine.isHeldDown = true;
    if (random.chance(0.5)) await machine.stop();
    else machine.crash(random.pick(['kill', 'power-cut'] as const));
    await this.#world.sleep(100 + random.below(2_000));
    await work();
    machine.release();
    for (let tries = 0; tries < 20 && machine.node === undefined; tries += 1) await this.#world.sleep(250);
  }
}
