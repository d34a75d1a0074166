/**
 * Judges how soon a cluster with an arbiter recovers with nobody at the keyboard. A drill strikes a healthy
 * cluster with one fault from `strikes/`, and requires that:
 *
 * 1. A write at `ack=step` succeeds again within the drill's bound, on a machine that the drill expects.
 * 2. That machine remains the primary while the fault lasts.
 * 3. After the fault, all nodes become holders again, and report that a failover is possible.
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Operators } from '../operators.ts';
import type { ArbiterPlan, SimulationPlan } from '../plan.ts';
import type { World } from '../world.ts';
import { isReadReplica, isHealthy } from './health.ts';
import type { SimulatedArbiter } from './simulated-arbiter.ts';
import { EARLY_GROUPS } from './strikes/early-groups.ts';
import { OUTAGES } from './strikes/outages.ts';
import { RESTARTS } from './strikes/restarts.ts';
import { type Expectation, Scene, type Strike } from './strikes/scene.ts';
import { HANDOVERS, HEALTH_STRIKES } from './strikes/health-strikes.ts';
import { STOPS } from './strikes/stops.ts';
import { HEALING_MS, RECOVERY_MS } from './timing.ts';

const STRIKES = { ...OUTAGES, ...RESTARTS, ...STOPS, ...HEALTH_STRIKES, ...HANDOVERS, ...EARLY_GROUPS };

export type DrillName = keyof typeof STRIKES;

export const DRILLS = Object.keys(STRIKES) as readonly DrillName[];

type DrillNeeds = Partial<Pick<SimulationPlan, 'nodeCount' | 'archive' | 'segmentBytes'>> &
  Pick<ArbiterPlan, 'failoverAfterMs'>;

/** Smaller segments preallocate too little space for most groups to be streamed early. */
export const STREAMS_EARLY = { segmentBytes: 1 << 16 } as const;

/** These drills make sense only in certain worlds. */
export const DRILL_NEEDS: Readonly<Partial<Record<DrillName, DrillNeeds>>> = {
  ...Object.fromEntries(Object.keys(EARLY_GROUPS).map((name) => [name, STREAMS_EARLY])),
  'primary-rolled-back-by-one-group': STREAMS_EARLY,
  'primary-rolled-back-behind-the-archive': { archive: {} },
  'preferred-replica-takes-over': { nodeCount: 3 },
  'last-write-reaches-one-replica': { nodeCount: 3 },
  'primary-loses-the-arbiter-and-a-replica': { nodeCount: 3 },
  'primary-dies-at-a-distant-site': { failoverAfterMs: 5_000 },
  'primary-stalls-and-dies': { failoverAfterMs: 2_000 },
  'replica-restarts-as-the-primary-dies': { failoverAfterMs: 2_000 },
  // A disk counts as hung if one commit takes longer than this time.
  'replica-restarts-before-the-sync': { ...STREAMS_EARLY, failoverAfterMs: 5_000 },
  'all-disks-slow': { failoverAfterMs: 5_000 },
  'each-primary-gets-a-slow-disk': { failoverAfterMs: 5_000 },
};

const WRITE_MS = 250;
/** After an unhealthy primary has handed over, no other does for this long. */
const HANDOVER_PAUSE_MS = 185_000;

export class Drills {
  readonly #world: World;
  readonly #arbiter: SimulatedArbiter;
  readonly #operators: Operators;
  readonly #random: SeededRandom;

  constructor(world: World, arbiter: SimulatedArbiter, operators: Operators) {
    this.#world = world;
    this.#arbiter = arbiter;
    this.#operators = operators;
    this.#random = world.random.fork();
  }

  /** Runs the plan's drills. Returns false, with a violation noted, if the cluster does not heal. */
  async run(): Promise<boolean> {
    await this.#arbiter.untilLateWritesLand();
    if (!(await this.#heals('the faults'))) return false;
    // One successor makes a failover possible. A second may learn only a report later that the primary is proven.
    if (this.#world.counters.faults > 0) await this.#world.sleep(RECOVERY_MS);
    // A stream that a fault has set to stall at some byte may have reached that byte only now.
    if (!(await this.#heals('the faults'))) return false;
    for (const name of this.#world.plan.arbiter?.drills ?? []) {
      if (this.#world.machines.some((machine) => isReadReplica(machine))) break;
      const endDisturbance = this.#world.disturb();
      await this.#drill(name);
      const isHealed = await this.#heals(`the drill ${name}`);
      endDisturbance();
      if (!isHealed) return false;
    }
    return true;
  }

  async #drill(name: DrillName): Promise<void> {
    const world = this.#world;
    const scene = new Scene(world, this.#arbiter, this.#operators, this.#random);
    if (name in HANDOVERS && world.counters.handovers > 0) {
      const letClientsIn = await scene.silenceClients();
      await world.sleep(HANDOVER_PAUSE_MS);
      letClientsIn();
    }
    world.trace.event('drill', `${name}, with ${scene.primary.name} as the primary`);
    world.counters.drills += 1;
    const strike: Strike = await STRIKES[name](scene);
    await this.#judge(name, strike);
    strike.end?.();
  }

  async #judge(
    name: DrillName,
    { leaders, boundMs, aftermathMs, writeMs = WRITE_MS }: Expectation,
  ): Promise<void> {
    const world = this.#world;
    const takesWrite = async (): Promise<boolean> => {
      const primary = leaders.find(({ node }) => node?.role === 'primary');
      return primary !== undefined && (await world.probe(primary, 'step', writeMs));
    };
    const startMs = world.clock.monotonicMs();
    if (!(await world.within(boundMs, takesWrite))) {
      return world.violate(
        'writes-not-back',
        `${name}: no write succeeded within ${boundMs} ms:\n${world.describe()}`,
      );
    }
    const elapsedMs = Math.round(world.clock.monotonicMs() - startMs);
    world.trace.event('drill', `${name}: writes are back after ${elapsedMs} ms`);
    const epochCount = world.promotions.length;
    await world.sleep(aftermathMs);
    if (world.promotions.length > epochCount || !(await takesWrite())) {
      world.violate('primary-disturbed', `${name}: the primary did not go on:\n${world.describe()}`);
    }
  }

  async #heals(after: string): Promise<boolean> {
    const world = this.#world;
    const isHealed = await world.within(HEALING_MS, () => isHealthy(world));
    if (!isHealed) {
      world.violate(
        'not-healed',
        `${HEALING_MS / 1000} s after ${after}, not all nodes are holders that could take over:\n` +
          world.describe(),
      );
    }
    return isHealed;
  }
}
