/**
 * One run of a whole cluster in one process, everything drawn from one seed:
 *
 *   found and join ▶ calm work ▶ faults, operators, clients ▶ everything heals ▶ rest ▶ calm work ▶ judgement
 *
 * With an arbiter, drills follow the rest (failover/drills). With an archive, its store has faults of its own,
 * and a further judge restores from it (archive/archive-judge).
 *
 * What runs is the class that `serve` starts. Only clock, disk, transport, random and the store are
 * others; see simulated-machine.
 */
import { epochTagOf } from '../../../lib/protocol/position.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { AbandonedSignals } from './abandoned-signals.ts';
import { ArchiveJudge } from './archive/archive-judge.ts';
import { checkCounts } from './checkers/counts.ts';
import { checkEndState } from './checkers/end-state.ts';
import { judgeHistory } from './checkers/judge-history.ts';
import { Lineages } from './checkers/lineages.ts';
import { confirmations } from '../histories/mutation.ts';
import { CountingClient } from './counting-client.ts';
import type { Counters } from './counters.ts';
import { Drills } from './failover/drills.ts';
import { isHealthy } from './failover/health.ts';
import { FailoverClients } from './failover/failover-clients.ts';
import type { SimulatedArbiter } from './failover/simulated-arbiter.ts';
import { failOverWhileIdle } from './idle-failover.ts';
import { ListingClient } from './listing-client.ts';
import { StepClient } from './step-client.ts';
import { WatchingClient } from './watching-client.ts';
import { ALL_EXPIRED_MS, ExpiringClient, isLease } from './expiring-client.ts';
import type { HistoryTruth } from './history-truth.ts';
import { type SimulationMutation, NO_MUTATION } from './mutation.ts';
import { Nemesis } from './nemesis.ts';
import { Operators } from './operators.ts';
import { type ProfileName, type SimulationPlan, drawPlan } from './plan.ts';
import { Settlement } from './settlement.ts';
import { SimulatedClient } from './simulated-client.ts';
import { Trace } from './trace.ts';
import { TruthFinder } from './truth.ts';
import { Upheavals } from './upheavals.ts';
import { type SimulationViolation, World } from './world.ts';
import { RenewingClient } from './renewing-client.ts';

export interface SimulationOptions {
  readonly seed: number;
  /** Client operations while faults happen. */
  readonly steps?: number;
  readonly profile?: ProfileName;
  /** In place of what the seed drew. */
  readonly plan?: Partial<SimulationPlan>;
  readonly mutation?: SimulationMutation;
  /** Takes the readable trace, line by line. */
  readonly onLine?: (line: string) => void;
}

export interface SimulationResult {
  readonly seed: number;
  readonly verdict: 'passed' | 'failed';
  readonly violations: readonly SimulationViolation[];
  readonly counters: Counters;
  readonly traceHash: string;
  readonly simulatedMs: number;
}

export const STEPS_DEFAULT = 300;

/** At most, before another machine is added. */
const NEWCOMER_MS = 8_000;

/** No run takes so long: nobody would ever see its end. */
const SIMULATED_MS_MAX = 3_600_000;

export async function runSimulation(options: SimulationOptions): Promise<SimulationResult> {
  const random = new SeededRandom(options.seed);
  const clock = new FakeClock();
  const trace = new Trace({ nowMs: () => clock.monotonicMs(), onLine: options.onLine });
  const plan = {
    ...drawPlan(random.fork(), options.profile ?? 'default', options.steps ?? STEPS_DEFAULT),
    ...options.plan,
  };
  const world = new World({
    clock,
    random,
    batchRandom: new SeededRandom(~options.seed),
    growthRandom: new SeededRandom(options.seed ^ 0x6e65_7773),
    upheavalRandom: new SeededRandom(options.seed ^ 0x6d6f_7665),
    countRandom: new SeededRandom(options.seed ^ 0x6e75_6d73),
    archiveRandom: new SeededRandom(options.seed ^ 0x6172_6368),
    plan,
    mutation: options.mutation ?? NO_MUTATION,
    trace,
  });
  trace.event(
    'world',
    JSON.stringify({
      ...plan,
      faults: plan.faults.map(([name]) => name),
      archive: world.archive?.plan,
      actions: plan.actions.map(([name]) => name),
    }),
  );

  // A promise that nobody waits for is a mistake of the product, or of the simulation.
  const onRejection = (reason: unknown): void =>
    world.violate(
      'program-error',
      'nobody took care of a rejection: ' +
        (reason instanceof Error ? (reason.stack ?? reason.message) : String(reason)),
    );
  process.on('unhandledRejection', onRejection);
  const abandoned = new AbandonedSignals();
  try {
    await clock.until(new Run(world).run(), SIMULATED_MS_MAX);
  } catch (error) {
    world.violate(
      'unfinished',
      `the run did not come to its end: ${(error as Error).stack}\n${world.describe()}`,
    );
  } finally {
    await clock.settle();
    process.off('unhandledRejection', onRejection);
    abandoned.release();
  }
  world.counters.clusters += 1;
  return {
    seed: options.seed,
    verdict: world.violations.length === 0 ? 'passed' : 'failed',
    violations: world.violations,
    counters: world.counters,
    traceHash: trace.hash,
    simulatedMs: clock.monotonicMs(),
  };
}

class Run {
  readonly #world: World;
  readonly #nemesis: Nemesis;
  readonly #operators: Operators;
  readonly #clients: readonly { run(mayGoOn: () => boolean): Promise<void> }[];
  readonly #countingClients: readonly CountingClient[];
  readonly #failoverClients: FailoverClients | undefined;

  constructor(world: World) {
    this.#world = world;
    this.#addMachines();
    this.#nemesis = new Nemesis(world);
    this.#operators = new Operators(world);
    const { clientCount, only } = world.plan;
    const Client =
      only === undefined
        ? SimulatedClient
        : {
            expiring: ExpiringClient,
            listing: ListingClient,
            stepping: StepClient,
            watching: WatchingClient,
          }[only];
    this.#clients = Array.from({ length: clientCount }, (_, index) => new Client(world, `c${index + 1}`));
    this.#countingClients = Array.from(
      { length: world.plan.countingClients ?? 0 },
      (_, index) => new CountingClient(world, `c${index + 1}`),
    );
    this.#failoverClients = world.arbiter && new FailoverClients(world);
  }

  #addMachines(): void {
    const { nodeCount, hasCascade } = this.#world.plan;
    const urls = Array.from({ length: nodeCount }, (_, index) => `http://n${index + 1}`);
    for (const [index, url] of urls.entries()) {
      const upstream = hasCascade && index >= 2 ? urls[1] : urls[0];
      const config =
        index === 0
          ? { follow: undefined, peers: urls.filter((each) => each !== url) }
          : { follow: upstream, peers: [] };
      this.#world.addMachine(`n${index + 1}`, config);
    }
  }

  async run(): Promise<void> {
    const { plan, machines, counters, arbiter, archive } = this.#world;
    await this.#begin();
    this.#failoverClients?.start();
    await this.#work(plan.calmOperations);
    if (plan.hasIdleFailover === true) await failOverWhileIdle(this.#world, this.#operators);

    let isOver = false;
    const mayGoOn = (): boolean => !isOver;
    const counting = Promise.all(this.#countingClients.map((client) => client.run(mayGoOn)));
    const troubles = Promise.all([
      this.#nemesis.run(mayGoOn),
      this.#operators.run(mayGoOn),
      this.#grow(mayGoOn),
      new Upheavals(this.#world, this.#operators).run(mayGoOn),
      archive?.faults.run(mayGoOn),
      ...Array.from({ length: plan.renewingClients ?? 0 }, (_, index) =>
        new RenewingClient(this.#world, `c${index + 1}`).run(mayGoOn),
      ),
    ]);
    await this.#work(plan.operations, plan.troubleMs);
    isOver = true;
    await troubles;

    const primary = await new Settlement(this.#world, this.#operators).run();
    if (primary === undefined) return;
    if (arbiter !== undefined && !(await this.#drill(arbiter))) return;
    await counting;
    await this.#work(plan.calmOperations);
    await this.#failoverClients?.stop();
    await this.#judge(
      machines.find((machine) => machine.node?.report.status().state === 'primary') ?? primary,
    );
    for (const promotion of this.#world.promotions) {
      if (promotion.kind === 'switchover') counters.switchovers += 1;
      if (promotion.kind === 'failover') counters.promotions += 1;
      if (promotion.kind === 'forced') counters.forcedPromotions += 1;
    }
  }

  /** The first node founds the cluster, the others join it. */
  async #begin(): Promise<void> {
    const { machines } = this.#world;
    for (const machine of machines) {
      void machine.supervise();
      await this.#until(`${machine.name} is ready`, () => machine.node?.report.health().ok === true);
    }
    // Those who follow a replica are not members: the primary hears nothing of them.
    const members = this.#world.plan.hasCascade ? 2 : machines.length;
    await this.#until('all know each other', () =>
      machines.every((machine) => machine.node?.report.status().members.length === members),
    );
    if (this.#world.arbiter !== undefined) await this.#until('all are holders', () => isHealthy(this.#world));
  }

  /** Runs the drills while the clients work. Returns false if the cluster did not heal. */
  async #drill(arbiter: SimulatedArbiter): Promise<boolean> {
    let isOver = false;
    const working = Promise.all(this.#clients.map((client) => client.run(() => !isOver)));
    const isHealed = await new Drills(this.#world, arbiter, this.#operators).run();
    isOver = true;
    await working;
    return isHealed;
  }

  /** Somebody adds machines, each told to follow who is the primary just then. */
  async #grow(mayGoOn: () => boolean): Promise<void> {
    const { plan, machines, growthRandom } = this.#world;
    for (let joined = 0; joined < plan.newcomers; joined += 1) {
      await this.#world.sleep(growthRandom.below(NEWCOMER_MS));
      const primary = machines.find((machine) => machine.node?.report.status().state === 'primary');
      if (!mayGoOn()) return;
      if (primary === undefined) continue;
      const name = `n${machines.length + 1}`;
      this.#world.trace.event('operator', `adds ${name}`);
      this.#world.addMachine(name, { follow: primary.url, peers: [] });
      void this.#world.machine(name).supervise();
    }
  }

  async #until(what: string, condition: () => boolean): Promise<void> {
    for (let tries = 0; !condition(); tries += 1) {
      if (tries > 600) throw new Error(`it did not come about that ${what}`);
      await this.#world.sleep(100);
    }
  }

  async #work(operations: number, durationMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { clock } = this.#world;
    const endMs = clock.monotonicMs() + durationMs;
    let left = operations;
    await Promise.all(
      this.#clients.map((client) =>
        client.run(() => {
          left -= 1;
          return left >= 0 && clock.monotonicMs() < endMs;
        }),
      ),
    );
  }

  /**
   * What was set aside can come back where whoever made it obsolete was itself given up, by force or with
   * a disk: then the file holds what survives as well. Nothing is lost by that.
   */
  #isDoneTwice(code: string): boolean {
    return (
      code === 'wrong-salvage' &&
      (this.#world.ruins.size > 0 || this.#world.promotions.some(({ kind }) => kind === 'forced'))
    );
  }

  /**
   * What a primary had taken may be gone with its disk, whoever takes over and however, unless a replica had
   * confirmed it and kept its disk.
   */
  #isExcused(code: string, recordIds: readonly number[], truth: HistoryTruth): boolean {
    if (code !== 'lost') return false;
    return recordIds.every((id) => {
      const record = this.#world.records.find((each) => each.id === id);
      const position = record?.position;
      const opened = truth.epochs.find(
        ({ epoch }) => epoch.number === position?.epochNumber && epochTagOf(epoch.id) === position.epochTag,
      );
      if (record === undefined || opened === undefined || !this.#world.ruins.has(opened.nodeId)) return false;
      const ruined = truth.ruins.filter(
        ({ nodeId, at }) => nodeId !== opened.nodeId && at > (record.endedAt ?? record.invokedAt),
      );
      return record.kind === 'read' || confirmations(record) <= ruined.length;
    });
  }

  async #judge(primary: Parameters<TruthFinder['find']>[0]): Promise<void> {
    const world = this.#world;
    if (world.plan.only === 'expiring') await world.sleep(ALL_EXPIRED_MS);
    if (world.archive !== undefined) await world.archive.finish(primary);
    await this.#until('all hold the same', () => {
      const ends = world.machines.map(({ node }) => node?.report.status().positions);
      return ends.every(
        (end) => end !== undefined && end.applied === ends[0]!.durable && end.durable === ends[0]!.durable,
      );
    });
    const finder = new TruthFinder(world);
    const truth = await finder.find(primary);
    if (world.archive !== undefined) {
      await new ArchiveJudge(world, world.archive, await finder.branches(primary)).judge();
    }
    world.violations.push(
      ...checkCounts(
        this.#countingClients.flatMap(({ records }) => records),
        truth,
      ),
      ...(this.#failoverClients?.judge(truth) ?? []),
    );
    if (world.plan.only !== undefined) {
      world.violations.push(...checkEndState([], new Lineages(truth)).violations);
      for (const { nodeId, table } of truth.nodes) {
        const kept = [...table.keys()].filter(isLease);
        if (kept.length > 0) world.violate('expired-key-kept', `${nodeId} still has ${kept.join(', ')}`);
      }
      return;
    }
    world.violations.push(
      ...judgeHistory(world.records, truth, {
        successShareMin: 0,
        mayBeEmpty: world.plan.batchShare === 0 ? ['batches'] : [],
      }).filter(
        (each) => !this.#isDoneTwice(each.code) && !this.#isExcused(each.code, each.recordIds, truth),
      ),
    );
  }
}
