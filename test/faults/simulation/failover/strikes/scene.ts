/** What a drill finds when it begins, and the steps that several drills share. */
import type { SeededRandom } from '../../../../support/seeded-random.ts';
import { type Operators, PLAIN } from '../../operators.ts';
import type { SimulatedMachine } from '../../simulated-machine.ts';
import type { World } from '../../world.ts';
import { isHealthy } from '../health.ts';
import { LOCK_TTL_MS } from '../lock-client.ts';
import { allOf, cutLinks } from '../machine-faults.ts';
import type { SimulatedArbiter } from '../simulated-arbiter.ts';
import { HEALING_MS, RECOVERY_MS, failoverAfterMsOf } from '../timing.ts';

/** What has to come of a fault. */
export interface Expectation {
  /** One of these machines has to acknowledge a write within `boundMs`. */
  readonly leaders: readonly SimulatedMachine[];
  readonly boundMs: number;
  /** The fault then lasts this much longer, and that machine has to remain the primary. */
  readonly aftermathMs: number;
  /** A write may take this long while the fault lasts. */
  readonly writeMs?: number;
}

/** A fault that is in effect. */
export interface Strike extends Expectation {
  readonly end?: () => void;
}

export type Strikes = Readonly<Record<string, (scene: Scene) => Strike | Promise<Strike>>>;

/** After a takeover, clients get this long to find the old primary still answering. */
const AFTERMATH_MS = 700;
/** A fault that must not cause a failover lasts this many times as long as a replica waits for a primary. */
const HARMLESS_FAULT_FACTOR = 2;

export class Scene {
  readonly world: World;
  readonly arbiter: SimulatedArbiter;
  readonly random: SeededRandom;
  readonly primary: SimulatedMachine;
  readonly replicas: readonly SimulatedMachine[];
  /** One of the replicas, drawn at random. */
  readonly replica: SimulatedMachine;
  readonly #operators: Operators;

  constructor(world: World, arbiter: SimulatedArbiter, operators: Operators, random: SeededRandom) {
    this.world = world;
    this.arbiter = arbiter;
    this.#operators = operators;
    this.random = random;
    this.primary = arbiter.primary!;
    this.replicas = this.allBut(this.primary);
    this.replica = random.pick(this.replicas);
  }

  /** Expects a replica to lead, at most `extraMs` later than after a crash of the primary. */
  takeover(extraMs = 0): Expectation {
    const boundMs = failoverAfterMsOf(this.world) + RECOVERY_MS + extraMs;
    return { leaders: this.replicas, boundMs, aftermathMs: AFTERMATH_MS };
  }

  /** Expects the primary to go on. */
  noTakeover(extraMs = 0): Expectation {
    const aftermathMs = HARMLESS_FAULT_FACTOR * failoverAfterMsOf(this.world);
    return { leaders: [this.primary], boundMs: RECOVERY_MS + extraMs, aftermathMs };
  }

  anyPrimary(extraMs = 0): Expectation {
    return { ...this.takeover(extraMs), leaders: this.world.machines };
  }

  allBut(machine: SimulatedMachine): readonly SimulatedMachine[] {
    return this.world.machines.filter((each) => each !== machine);
  }

  /** Returns true if the machine acknowledges a write at `ack=step`. */
  write(machine = this.primary): Promise<boolean> {
    return this.world.probe(machine, 'step', RECOVERY_MS);
  }

  /** Promotes a machine without force. The operator repeats a command that has died, perhaps before it was sent. */
  async promote(machine: SimulatedMachine): Promise<void> {
    const end = await this.#operators.promote(machine, PLAIN);
    if (end === undefined) await this.#operators.promote(machine, PLAIN);
  }

  async untilHealthy(): Promise<void> {
    await this.world.within(HEALING_MS, () => isHealthy(this.world));
  }

  /** Keeps the clients away, and waits for the end of their calls. Returns the function that lets them in. */
  async silenceClients(): Promise<() => void> {
    const { world } = this;
    const end = allOf(...world.machines.map((machine) => cutLinks(world, machine, world.clientUrls)));
    // The caching gateways' key would expire during the drill, and its deletion is a write. After this wait,
    // locks are gone too.
    await world.sleep(RECOVERY_MS + (world.plan.cachingGateways ? LOCK_TTL_MS : 0));
    return end;
  }
}
