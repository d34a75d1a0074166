/**
 * Rounds of one fault on one cluster, which lives through all of them:
 *
 *   load → strike → (load goes on) → repair → judge the primary → wait for the replica → judge it
 *
 * Judged are the keys of the round, the shared ones and some older ones, read one by one on both nodes,
 * and the whole table of one node that was struck. That both tables are the same, their digests say.
 *
 * and at the end everything once more, from every side.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import {
  type ClusterDirectories,
  type ClusterDisks,
  type ClusterPlaces,
  type ClusterPorts,
  TortureCluster,
  directoriesOf,
} from '../rig/cluster.ts';
import { compareLogs, verifyNodes } from '../checks/final-check.ts';
import { type Finding, type Reading, checkPositions, checkReadings } from '../checks/history-check.ts';
import { History } from '../clients/history.ts';
import { readKeys } from '../clients/pipelined-reads.ts';
import { countsOf, requireLoad } from './round-load.ts';
import type { RowContext, RowResult } from './row.ts';
import { compareDigests, readTable } from '../checks/table-reader.ts';
import { BULK_PREFIX, BulkKeys } from '../clients/bulk-keys.ts';
import type { Load } from '../clients/load.ts';
import { Workload } from '../clients/workload.ts';

/**
 * The strike falls at a random moment after this many: every round crosses a checkpoint and several segments.
 */
const ACKNOWLEDGED_MIN = 500;
const ACKNOWLEDGED_MORE_MAX = 250;
const ACKNOWLEDGED_TIMEOUT_MS = 60_000;
/** So that it does not always fall on the moment after an answer. */
const STRIKE_DELAY_MS_MAX = 20;
/** Writers go on for a moment while the node is away: some writes have to be refused. */
const OUTAGE_MS_MAX = 120;
/** Keys of earlier rounds that are also read one by one after each round; the snapshot has all of them. */
const OLD_KEYS_SAMPLED = 200;

export interface Fault {
  /** The way between the nodes, where something is to happen on it. */
  readonly makePlaces?: (ports: ClusterPorts) => Promise<ClusterPlaces>;
  /**
   * Breaks something, while `load` goes on. Resolves when it is broken, with the node (one of those) that was
   * struck.
   */
  readonly strike: (cluster: TortureCluster, round: number, load: Load) => Promise<'primary' | 'replica'>;
  /** Resolves when both nodes run and answer again. */
  readonly repair: (cluster: TortureCluster, load: Load) => Promise<void>;
  /** Do writers write until both nodes run again, or stop before the repair? */
  readonly writersGoOn: boolean;
  /**
   * After which rounds are the tables judged as a whole, besides the last one? Default: all. What is wrong in
   * a table stays wrong until it is replaced.
   */
  readonly areTablesDue?: (round: number) => boolean;
  /** Adds `BulkKeys` to the load. The fault must then let each round's expiries and deletes be written in the end. */
  readonly hasBulkKeys?: boolean;
  readonly notes?: () => readonly string[];
  /** Of nodes that are to be started. */
  readonly within?: (environment: NodeJS.ProcessEnv) => NodeJS.ProcessEnv;
  /** However the campaign ends. */
  readonly close?: () => Promise<void>;
}

/**
 * @param disks those of the nodes, where the fault needs some: else their data lies on that of the workbench.
 */
export async function runCampaign(
  context: RowContext,
  fault: Fault,
  disks?: ClusterDisks,
): Promise<RowResult> {
  try {
    return await new Campaign(context, fault, directoriesOf(context.workbench, disks)).run();
  } finally {
    await fault.close?.();
  }
}

class Campaign {
  readonly #context: RowContext;
  readonly #fault: Fault;
  readonly #directories: ClusterDirectories;
  readonly #history = new History();
  readonly #bulkKeys: BulkKeys | undefined;

  constructor(context: RowContext, fault: Fault, directories: ClusterDirectories) {
    this.#context = context;
    this.#fault = fault;
    this.#directories = directories;
    this.#bulkKeys = fault.hasBulkKeys === true ? new BulkKeys(context) : undefined;
  }

  async run(): Promise<RowResult> {
    const { workbench, random, firstRound, rounds, nodeEnvironment } = this.#context;
    const environment = this.#fault.within?.(nodeEnvironment) ?? nodeEnvironment;
    const cluster = await TortureCluster.start(
      workbench,
      this.#directories,
      environment,
      this.#fault.makePlaces,
    );
    const { primary, replica } = cluster;
    const workload = new Workload({
      // Every fourth writer goes through the replica, which forwards.
      urls: [replica.url, primary.url, primary.url, primary.url],
      isPinned: true,
      deletes: 'shared',
      history: this.#history,
      random,
    });

    for (let round = firstRound; round < firstRound + rounds; round += 1) {
      const findings = await this.#runRound(cluster, workload, round);
      this.#context.onRound({ round, ...countsOf(this.#history.writesIn(round)) });
      if (findings.length > 0) return this.#result(round - firstRound + 1, findings);
    }
    return this.#result(rounds, await this.#finish(cluster));
  }

  async #runRound(cluster: TortureCluster, workload: Workload, round: number): Promise<readonly Finding[]> {
    const { random } = this.#context;
    const load = workload.start(round);
    this.#bulkKeys?.start(load, cluster.primary.url);
    let strikeMs: number;
    let struck: 'primary' | 'replica';
    try {
      await load.acknowledged(
        ACKNOWLEDGED_MIN + random.below(ACKNOWLEDGED_MORE_MAX),
        ACKNOWLEDGED_TIMEOUT_MS,
      );
      await sleep(random.uniform() * STRIKE_DELAY_MS_MAX);
      strikeMs = performance.now();
      struck = await this.#fault.strike(cluster, round, load);
      await sleep(random.uniform() * OUTAGE_MS_MAX);
      load.ease();
      if (this.#fault.writersGoOn) await this.#fault.repair(cluster, load);
    } finally {
      await load.stop();
    }
    if (!this.#fault.writersGoOn) await this.#fault.repair(cluster, load);
    requireLoad(this.#history, round, strikeMs);
    return this.#judge(cluster, round, struck);
  }

  /** First the primary, which decides what became of the unknown writes, then the replica. */
  async #judge(
    cluster: TortureCluster,
    round: number,
    struck: 'primary' | 'replica',
  ): Promise<readonly Finding[]> {
    const { primary, replica } = cluster;
    const bulkFindings = (await this.#bulkKeys?.judge(primary)) ?? [];
    if (bulkFindings.length > 0) return bulkFindings;
    const keys = this.#keysToRead(round);
    const lsn = await primary.visibleLsn();
    const onPrimary = await readKeys(primary.url, keys);
    const primaryFindings = checkReadings('the primary', onPrimary, this.#history);
    if (primaryFindings.length > 0) return primaryFindings;
    this.#history.settle(round, onPrimary);

    await replica.showsLsn(lsn);
    const replicaFindings = checkReadings('the replica', await readKeys(replica.url, keys), this.#history);
    if (replicaFindings.length > 0 || !this.#areTablesDue(round)) return replicaFindings;

    // The digests first: for them a node brings its table up to date. A snapshot of an older one would be
    // given to all who ask in the next five seconds.
    const different = await compareDigests(primary.url, replica.url, lsn);
    const { rows: table } = await readTable(cluster[struck].url, lsn, this.#context.workbench);
    return [...different, ...checkReadings(`the ${struck}`, this.#readingsOf(table), this.#history)];
  }

  #areTablesDue(round: number): boolean {
    const { firstRound, rounds } = this.#context;
    return round === firstRound + rounds - 1 || (this.#fault.areTablesDue?.(round) ?? true);
  }

  #keysToRead(round: number): readonly string[] {
    const { random } = this.#context;
    const keys = new Set(Workload.sharedKeys);
    const { records } = this.#history;
    for (const { key } of this.#history.writesIn(round)) keys.add(key);
    for (let sampled = 0; sampled < OLD_KEYS_SAMPLED; sampled += 1) keys.add(random.pick(records).key);
    return [...keys];
  }

  /** Returns a reading of every key that was ever written, and of whatever else the table holds. */
  #readingsOf(table: ReadonlyMap<string, Reading>): readonly Reading[] {
    const keys = new Set([
      ...this.#history.keys,
      ...table.keys().filter((key) => !key.startsWith(BULK_PREFIX)),
    ]);
    return [...keys].map((key) => table.get(key) ?? { key, value: null, position: null });
  }

  async #finish(cluster: TortureCluster): Promise<readonly Finding[]> {
    const keys = [...new Set([...this.#history.keys, ...Workload.sharedKeys])];
    const readings = await readKeys(cluster.primary.url, keys);
    const findings = [
      ...checkReadings('the primary', readings, this.#history),
      ...checkReadings('the replica', await readKeys(cluster.replica.url, keys), this.#history),
      ...checkPositions(this.#history.records, { isOneHistory: false }),
      ...(await verifyNodes([cluster.primary.url, cluster.replica.url])),
    ];
    const bulkReadings = await readKeys(cluster.primary.url, this.#bulkKeys?.keys ?? []);
    // The replica first: it takes what the primary still has to send.
    await cluster.replica.stop();
    await cluster.primary.stop();
    const nodes = [
      { name: 'the primary', dataDirectory: this.#directories.primary },
      { name: 'the replica', dataDirectory: this.#directories.replica },
    ];
    return [...findings, ...compareLogs(nodes, [...readings, ...bulkReadings], { needsWholeLog: true })];
  }

  #result(rounds: number, findings: readonly Finding[]): RowResult {
    return {
      rounds,
      ...countsOf(this.#history.records),
      findings,
      notes: [...(this.#fault.notes?.() ?? []), ...(this.#bulkKeys?.notes ?? [])],
    };
  }
}
