/**
 * Judges how soon a cluster with an arbiter recovers with nobody at the keyboard. A drill strikes a healthy
 * cluster with one fault, and requires that:
 *
 * 1. A write at `ack=step` succeeds again within the drill's bound, while the fault lasts.
 * 2. The primary has changed if the fault struck the primary, and otherwise has not.
 * 3. After the fault, all nodes become holders again, and report that a failover is possible.
 */
import { unreachable } from '../../../lib/base/errors.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { cutLinks, cutOff, holdDown } from './arbiter-faults.ts';
import { ARBITER_URL, type SimulatedArbiter } from './simulated-arbiter.ts';

export const DRILLS = [
  'primary-killed',
  'primary-loses-power',
  'primary-frozen',
  'primary-cut-off',
  'primary-disk-hangs',
  'primary-stopped',
  'primary-emptied',
  'primary-cut-off-as-it-adds-a-holder',
  'primary-restarts-as-it-adds-a-holder',
  'primary-returns-during-the-takeover',
  'one-replica-left',
  'one-replica-reaches-the-arbiter',
  'replica-killed',
  'replica-emptied',
  'replicas-unreachable',
  'arbiter-away',
  'arbiter-wiped',
] as const;

export type DrillName = (typeof DRILLS)[number];

/** The cluster may need this long for a takeover or a shrink, once it has noticed the fault. */
const RECOVERY_MS = 1_500;
/** A primary notices within this time that its disk hangs. */
const HUNG_DISK_NOTICED_MS = 3_000;
/** This is longer than the 10 s after which a node drops a silent peer. */
const HEALING_MS = 20_000;
/** A fault that must not cause a failover lasts this many times as long as a replica waits for a primary. */
const HARMLESS_FAULT_FACTOR = 2;
const AFTERMATH_MS = 700;
/** This long after a takeover, the old primary has given up on a swap without an answer, and on its reads. */
const SWAP_GIVEN_UP_MS = 12_000;
const SLOW_SWAP_MS = 500;
const PROBE_TIMEOUT_MS = 250;
const POLL_MS = 50;

/** A fault that is in effect. */
interface Strike {
  readonly end: () => void;
  readonly boundMs: number;
  readonly changesPrimary: boolean;
  /** The fault lasts this long after a takeover, so that clients can find the old primary still answering. */
  readonly aftermathMs?: number;
}

export class Drills {
  readonly #world: World;
  readonly #arbiter: SimulatedArbiter;
  readonly #random: SeededRandom;
  readonly #failoverAfterMs: number;

  constructor(world: World, arbiter: SimulatedArbiter) {
    this.#world = world;
    this.#arbiter = arbiter;
    this.#random = world.random.fork();
    this.#failoverAfterMs = world.plan.arbiter?.failoverAfterMs ?? LIMITS.failoverAfterMs;
  }

  /** Runs the plan's drills. Returns false, with a violation noted, if the cluster does not heal. */
  async run(): Promise<boolean> {
    if (!(await this.#heals('the faults'))) return false;
    for (const name of this.#world.plan.arbiter?.drills ?? []) {
      if (this.#world.machines.some((machine) => isChained(this.#world, machine))) break;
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
    const primary = this.#arbiter.primary!;
    const epochCount = world.promotions.length;
    world.trace.event('drill', `${name}, with ${primary.name} as the primary`);
    world.counters.drills += 1;
    const { end, boundMs, changesPrimary, aftermathMs = AFTERMATH_MS } = await this.#strike(name, primary);
    const startMs = world.clock.monotonicMs();
    const candidates = changesPrimary ? world.machines.filter((each) => each !== primary) : [primary];
    const isBack = await this.#until(startMs + boundMs, () => this.#probe(candidates));
    const elapsedMs = Math.round(world.clock.monotonicMs() - startMs);
    world.trace.event('drill', `${name}: writes are ${isBack ? '' : 'not '}back after ${elapsedMs} ms`);
    if (!isBack) {
      world.violate(
        'writes-not-back',
        `${name}: no write succeeded within ${boundMs} ms:\n${world.describe()}`,
      );
    }
    if (changesPrimary) await world.sleep(aftermathMs);
    else {
      await world.sleep(HARMLESS_FAULT_FACTOR * this.#failoverAfterMs);
      if (world.promotions.length > epochCount || !(await this.#probe(candidates))) {
        world.violate('primary-disturbed', `${name}: ${primary.name} did not go on:\n${world.describe()}`);
      }
    }
    end();
  }

  async #strike(name: DrillName, primary: SimulatedMachine): Promise<Strike> {
    const world = this.#world;
    const replicas = world.machines.filter((each) => each !== primary);
    const replica = this.#random.pick(replicas);
    const takeover = { boundMs: this.#failoverAfterMs + RECOVERY_MS, changesPrimary: true };
    const noTakeover = { boundMs: RECOVERY_MS, changesPrimary: false };
    switch (name) {
      case 'primary-killed':
        return { ...takeover, end: holdDown([primary], 'kill') };
      case 'primary-loses-power':
        return { ...takeover, end: holdDown([primary], 'power-cut') };
      case 'primary-frozen':
        primary.freeze();
        return { ...takeover, end: () => primary.thaw() };
      case 'primary-cut-off':
        return { ...takeover, end: cutOff(world, primary) };
      case 'primary-disk-hangs': {
        const end = primary.hangDisk();
        // A disk that gets no write can't be found hanging.
        void this.#probe([primary]);
        return { ...takeover, boundMs: takeover.boundMs + HUNG_DISK_NOTICED_MS, end };
      }
      case 'primary-stopped':
        primary.isHeldDown = true;
        await primary.stop();
        return { boundMs: RECOVERY_MS, changesPrimary: true, end: () => primary.release() };
      case 'primary-emptied':
        await this.#empty(primary);
        return { ...takeover, end: () => {} };
      case 'primary-cut-off-as-it-adds-a-holder':
        await this.#untilAdding(replica);
        return { ...takeover, aftermathMs: SWAP_GIVEN_UP_MS, end: cutOff(world, primary) };
      case 'primary-restarts-as-it-adds-a-holder':
        await this.#untilAdding(replica);
        primary.crash('kill');
        return { ...takeover, aftermathMs: RECOVERY_MS, end: cutOff(world, primary) };
      case 'primary-returns-during-the-takeover':
        return {
          ...takeover,
          boundMs: takeover.boundMs + RECOVERY_MS,
          end: this.#cutOffButForTheSwap(primary),
        };
      case 'one-replica-left': {
        const others = world.machines.filter((each) => each !== replica);
        return { ...takeover, boundMs: takeover.boundMs + RECOVERY_MS, end: holdDown(others, 'power-cut') };
      }
      case 'one-replica-reaches-the-arbiter': {
        const others = world.machines.filter((each) => each !== replica);
        const cuts = others.map((other) => cutLinks(world, other, [replica.url, ARBITER_URL]));
        return { ...takeover, end: () => cuts.forEach((end) => end()) };
      }
      case 'replica-killed':
        return { ...noTakeover, end: holdDown([replica], 'kill') };
      case 'replica-emptied':
        await this.#empty(replica);
        return { ...noTakeover, end: () => {} };
      case 'replicas-unreachable': {
        const urls = replicas.map(({ url }) => url);
        return { ...noTakeover, end: cutLinks(world, primary, urls) };
      }
      case 'arbiter-away':
        return { ...noTakeover, end: this.#arbiter.beginTrouble(this.#random.pick(['refusing', 'silent'])) };
      case 'arbiter-wiped':
        this.#arbiter.restore(null);
        return { ...noTakeover, end: () => {} };
      default:
        return unreachable(name);
    }
  }

  /** Restarts a replica. Resolves when the swap that makes it a holder again has reached the arbiter. */
  async #untilAdding(replica: SimulatedMachine): Promise<void> {
    const release = holdDown([replica], 'kill');
    await this.#world.sleep(RECOVERY_MS);
    await new Promise<void>((resolve) => {
      this.#arbiter.trapNextSwap(() => {
        resolve();
        return 0;
      });
      release();
    });
  }

  /** Cuts the primary off, but lets it renew its leases while its successor's swap is under way. */
  #cutOffButForTheSwap(primary: SimulatedMachine): () => void {
    const world = this.#world;
    const replicaUrls = world.machines.filter((each) => each !== primary).map(({ url }) => url);
    const end = cutOff(world, primary);
    this.#arbiter.trapNextSwap(() => {
      for (const url of replicaUrls) world.network.join(primary.url, url);
      world.clock.setTimer(SLOW_SWAP_MS, () => cutLinks(world, primary, replicaUrls));
      return SLOW_SWAP_MS;
    });
    return end;
  }

  /** Restarts a machine at once on an empty disk, as a scheduler does with a pod that has lost its volume. */
  async #empty(machine: SimulatedMachine): Promise<void> {
    const release = holdDown([machine], 'kill');
    await this.#world.sleep(100);
    this.#world.loseDisk(machine);
    machine.replaceDisk(undefined);
    release();
  }

  /** Returns true if one of the machines is the primary, and acknowledges a write at `ack=step`. */
  async #probe(machines: readonly SimulatedMachine[]): Promise<boolean> {
    const primary = machines.find(({ node }) => node?.role === 'primary');
    return primary !== undefined && (await this.#world.probe(primary, 'step', PROBE_TIMEOUT_MS));
  }

  async #heals(after: string): Promise<boolean> {
    const world = this.#world;
    const isHealed = await this.#until(world.clock.monotonicMs() + HEALING_MS, () => isHealthy(world));
    if (!isHealed) {
      world.violate(
        'not-healed',
        `${HEALING_MS / 1000} s after ${after}, not all nodes are holders that could take over:\n` +
          world.describe(),
      );
    }
    return isHealed;
  }

  async #until(endMs: number, condition: () => boolean | Promise<boolean>): Promise<boolean> {
    while (this.#world.clock.monotonicMs() <= endMs) {
      if (await condition()) return true;
      await this.#world.sleep(POLL_MS);
    }
    return false;
  }
}

/** Returns true if the holders are exactly the running nodes, and each says that a failover is possible. */
export function isHealthy(world: World): boolean {
  const machines = world.machines.filter((machine) => !isChained(world, machine));
  const holders = world.arbiter?.record?.holders ?? [];
  return (
    holders.length === machines.length &&
    machines.every(
      ({ node }) =>
        node !== undefined &&
        holders.includes(node.nodeId) &&
        node.step.isSure &&
        node.report.status().failover?.isPossible === true,
    )
  );
}

/** A new node that was told to follow a replica stays there, and becomes neither a member nor a holder. */
function isChained({ arbiter }: World, { node, config }: SimulatedMachine): boolean {
  const primary = arbiter?.primary;
  if (node === undefined || primary?.node === undefined || config.follow === primary.url) return false;
  const isMember = primary.node.report.status().members.some(({ nodeId }) => nodeId === node.nodeId);
  return !isMember && config.follow !== undefined && node.report.status().upstream?.url === config.follow;
}
