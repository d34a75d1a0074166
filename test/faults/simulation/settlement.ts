/**
 * After the faults: everything heals, everybody is started again, an operator does what the runbooks
 * say, and then the cluster has to come to rest with one primary, and to go on.
 *
 * A cluster with an arbiter has to do so without promotions, rejoins or forgotten members. The operator steps
 * in only where the product calls for that: see `#mayNeedOperator`.
 */
import { type Operators, PLAIN } from './operators.ts';
import type { SimulatedMachine } from './simulated-machine.ts';
import type { World } from './world.ts';

/** Far beyond any time-out of the product: most clusters take a quarter of it at most. */
const WAIT_TIMEOUT_MS = 120_000;
const LOOK_MS = 500;
/** Gateways keep writing during the settlement, so the moments in which all is applied can be this short. */
const CLOSE_LOOK_MS = 10;
/** So long an operator watches before doing something about it. */
const HESITATION_MS = 8_000;
/** A cluster with an arbiter gets at least this long to recover by itself. */
const UNATTENDED_MS = 15_000;

export class Settlement {
  readonly #world: World;
  readonly #operators: Operators;
  #withoutPrimarySinceMs: number | undefined;
  #refusals = 0;
  readonly #stuckSinceMs = new Map<SimulatedMachine, number>();
  readonly #rejoins = new Map<SimulatedMachine, number>();
  readonly #brokenSinceMs = new Map<SimulatedMachine, number>();
  #partedSinceMs: number | undefined;

  constructor(world: World, operators: Operators) {
    this.#world = world;
    this.#operators = operators;
  }

  /** @returns the primary; undefined, with a violation noted, where the cluster did not come to rest. */
  async run(): Promise<SimulatedMachine | undefined> {
    const { world } = this;
    world.trace.event('settlement', 'everything heals');
    world.healAll();
    const startMs = world.clock.monotonicMs();
    const endMs = startMs + WAIT_TIMEOUT_MS;
    for (;;) {
      world.judgeClusters();
      void this.#operators.arbiterOperator?.resume();
      const primary = this.#primaryOfAll();
      // One that began before may be forced, and leave somebody behind who then waits for an operator.
      if (primary !== undefined && !this.#operators.isBusy && (await this.#goesOn(primary))) {
        return primary;
      }
      if (world.clock.monotonicMs() > endMs) {
        world.violate(
          'no-rest',
          `the cluster did not come to rest within ${WAIT_TIMEOUT_MS / 1000} s after everything had ` +
            `healed:\n${this.#world.describe()}`,
        );
        return undefined;
      }
      await this.#tend(startMs);
      await world.sleep(LOOK_MS);
    }
  }

  get world(): World {
    return this.#world;
  }

  /** One primary, and everybody else follows it. */
  #primaryOfAll(): SimulatedMachine | undefined {
    const { machines } = this.#world;
    const statuses = machines.map((machine) => machine.node?.report.status());
    const primary = machines.find((_, index) => statuses[index]?.state === 'primary');
    const epochId = primary?.node?.report.status().epoch?.id;
    const isQuiescent = statuses.every(
      (status) =>
        status !== undefined &&
        status.epoch?.id === epochId &&
        (status.state === 'primary' || (status.state === 'following' && status.upstream?.connected === true)),
    );
    return isQuiescent && statuses.filter((status) => status?.state === 'primary').length === 1
      ? primary
      : undefined;
  }

  /** A write that everybody confirms, and then everybody holds the same. */
  async #goesOn(primary: SimulatedMachine): Promise<boolean> {
    const { world } = this;
    if (!(await world.writeAtAll(primary))) return false;
    return (await this.#becomesLevel(20, LOOK_MS)) || (await this.#becomesLevel(300, CLOSE_LOOK_MS));
  }

  /** Returns true if, at one of these looks, all nodes have the same log and have applied it. */
  async #becomesLevel(looksMax: number, intervalMs: number): Promise<boolean> {
    const { world } = this;
    for (let looks = 0; looks < looksMax; looks += 1) {
      const ends = world.machines.map(({ node }) => {
        const status = node?.report.status();
        return status?.positions.applied === status?.positions.durable
          ? status?.positions.durable
          : undefined;
      });
      if (ends.every((end) => end !== undefined && end === ends[0])) return true;
      await world.sleep(intervalMs);
    }
    return false;
  }

  /** What the runbooks say for what an operator sees. */
  async #tend(startMs: number): Promise<void> {
    const { world } = this;
    const nowMs = world.clock.monotonicMs();
    for (const machine of world.machines) {
      const isBroken = machine.node === undefined && machine.startErrors.length >= 3;
      if (!isBroken) this.#brokenSinceMs.delete(machine);
      else if (!this.#brokenSinceMs.has(machine)) this.#brokenSinceMs.set(machine, nowMs);
      else if (nowMs - this.#brokenSinceMs.get(machine)! > HESITATION_MS) {
        this.#brokenSinceMs.delete(machine);
        await world.replaceMachine(machine);
      }
    }
    const primaries = world.machines.filter((machine) => machine.node?.report.status().state === 'primary');
    if (primaries.length > 0) this.#withoutPrimarySinceMs = undefined;
    else this.#withoutPrimarySinceMs ??= nowMs;
    const hasPrimary = primaries.length === 1;
    const mayStepIn =
      world.arbiter === undefined || (nowMs - startMs > UNATTENDED_MS && this.#mayNeedOperator());
    if (mayStepIn && world.arbiter !== undefined) world.counters.interventions = 1;
    for (const machine of world.machines) {
      if (mayStepIn && hasPrimary && machine.node?.report.status().state === 'diverged') {
        await this.#allow(machine);
      }
    }
    if (world.machines.some(({ formerUrls }) => formerUrls.length > 0)) await this.#reunite(primaries, nowMs);
    if (!mayStepIn) return;
    if (hasPrimary) await this.#forgetStrangers(primaries[0]!);
    if (hasPrimary) await this.#freeStuck(primaries[0]!, nowMs);
    if (this.#withoutPrimarySinceMs !== undefined && nowMs - this.#withoutPrimarySinceMs > HESITATION_MS) {
      await this.#promoteSomebody();
    }
  }

  /**
   * A lost disk may have held the only copy of a write. And only a primary ends a pause or makes a deleted
   * record again, so a cluster that has no primary at such a time waits for a promotion.
   */
  #mayNeedOperator(): boolean {
    const { machines, ruins } = this.#world;
    const obstacles = machines.flatMap(({ node }) => node?.report.status().failover?.obstacles ?? []);
    return ruins.size > 0 || obstacles.some(({ kind }) => kind === 'paused' || kind === 'no-record');
  }

  /**
   * Machines have moved, and some know nobody's address by now, nor does anybody know theirs: somebody
   * corrects their files and starts them again. Where one knows the other, they have to find each other by
   * themselves.
   */
  async #reunite(primaries: readonly SimulatedMachine[], nowMs: number): Promise<void> {
    const { machines, trace } = this.#world;
    const reached = new Set([primaries[0] ?? machines[0]!]);
    // A node without data believes nobody but whom its configuration names.
    const listens = ({ node }: SimulatedMachine): boolean =>
      node !== undefined && node.report.status().clusterId !== null;
    // Of two primaries that only know the same replica, neither hears of the other.
    const mayTell = (machine: SimulatedMachine, found: SimulatedMachine): boolean =>
      !primaries.includes(machine) || primaries.includes(found);
    // Whoever is found may know more of them.
    for (const found of reached) {
      for (const machine of machines) {
        if (
          (listens(machine) && knows(found, machine)) ||
          (mayTell(machine, found) && knows(machine, found))
        ) {
          reached.add(machine);
        }
      }
    }
    if (reached.size === machines.length) this.#partedSinceMs = undefined;
    else this.#partedSinceMs ??= nowMs;
    // An upstream is left when it has been silent for 10 s: who is started again sooner never gets there.
    if (this.#partedSinceMs === undefined || nowMs - this.#partedSinceMs < 3 * HESITATION_MS) return;
    this.#partedSinceMs = undefined;
    for (const machine of machines) {
      if (reached.has(machine)) continue;
      const others = machines.filter((each) => each !== machine).map(({ url }) => url);
      machine.config = {
        follow: machine.config.follow === undefined ? undefined : (primaries[0]?.url ?? others[0]),
        peers: others,
      };
      trace.event('operator', `tells ${machine.name} where the others are`);
      await machine.stop();
    }
  }

  /** Where a log is damaged, nothing of it can be set aside: then the machine begins anew. */
  async #allow(machine: SimulatedMachine): Promise<void> {
    const tries = (this.#rejoins.get(machine) ?? 0) + 1;
    this.#rejoins.set(machine, tries);
    const isDamaged = this.#world.ruins.has(machine.node!.nodeId);
    if (tries > 3 && isDamaged) await this.#world.replaceMachine(machine);
    else await this.#operators.rejoin(machine);
  }

  /** Members that are no machine's any more: their disks were replaced. */
  async #forgetStrangers(primary: SimulatedMachine): Promise<void> {
    const living = new Set(this.#world.machines.map((machine) => machine.node?.nodeId));
    if (living.has(undefined)) return;
    for (const member of primary.node?.report.status().members ?? []) {
      if (!living.has(member.nodeId)) await this.#operators.forget(primary, member.nodeId);
    }
  }

  /**
   * Nodes that take no part though there is a primary. A promise whose target is gone for good is resolved by
   * another promotion; a log that can't be read can't be set aside, and says so: then the machine begins
   * anew.
   */
  async #freeStuck(primary: SimulatedMachine, nowMs: number): Promise<void> {
    for (const machine of this.#world.machines) {
      const state = machine.node?.report.status().state;
      const isStuck = state === 'promised' || state === 'fenced';
      if (!isStuck) this.#stuckSinceMs.delete(machine);
      else if (!this.#stuckSinceMs.has(machine)) this.#stuckSinceMs.set(machine, nowMs);
      if (!isStuck || nowMs - this.#stuckSinceMs.get(machine)! < 3 * HESITATION_MS) continue;
      this.#stuckSinceMs.delete(machine);
      const other = this.#world.machines.find(
        (each) => each !== primary && each.node?.report.status().state === 'following',
      );
      if (state === 'promised') {
        this.#judgePromise(machine);
        await this.#operators.promote(other ?? primary, PLAIN);
      } else if (this.#world.ruins.has(machine.node!.nodeId)) await this.#world.replaceMachine(machine);
    }
  }

  /** A target that lives, and promotes itself no longer, has to give its promise up by itself. */
  #judgePromise(machine: SimulatedMachine): void {
    const promise = machine.node?.report.status().promise;
    const target = this.#world.machines.find(
      (each) => each.node !== undefined && each.node.nodeId === promise?.targetNodeId,
    );
    if (promise == null || target === undefined) return;
    this.#world.violate(
      'orphaned-promise',
      `${machine.name} is still promised to epoch ${promise.epoch.number} of ${target.name}, ` +
        `which is ${target.node!.report.status().state} and promotes itself no longer`,
    );
  }

  async #promoteSomebody(): Promise<void> {
    const candidates = this.#world.machines
      .filter((machine) => machine.node !== undefined)
      .map((machine) => ({ machine, status: machine.node!.report.status() }))
      .sort(
        (a, b) =>
          (b.status.epoch?.number ?? 0) - (a.status.epoch?.number ?? 0) ||
          lsnOf(b.status.positions.durable) - lsnOf(a.status.positions.durable),
      );
    let [candidate] = candidates;
    if (candidate === undefined) return;
    const end = await this.#operators.promote(candidate.machine, PLAIN);
    if (end?.type !== 'refused') return;
    this.#refusals += 1;
    if (end.betterUrl !== null) {
      candidate = candidates.find(({ machine }) => machine.url === end.betterUrl) ?? candidate;
      await this.#operators.promote(candidate.machine, PLAIN);
      return;
    }
    // Wait first: a promise may be withdrawn, a node may come back.
    if (this.#refusals > 3) {
      await this.#operators.promote(candidates[(this.#refusals - 4) % candidates.length]!.machine, {
        ...PLAIN,
        force: true,
        acceptLoss: 'unknown',
      });
    }
  }
}

/** Has it an address at which the other one is now? */
function knows({ node, config }: SimulatedMachine, { url }: SimulatedMachine): boolean {
  const status = node?.report.status();
  if (status === undefined) return config.follow === url || config.peers.includes(url);
  return status.upstream?.url === url || status.members.some((member) => member.url === url);
}

function lsnOf(position: string): number {
  return Number(position.slice(position.indexOf('-') + 1));
}
