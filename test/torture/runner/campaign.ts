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
import { checkLogs, verifyNodes } from '../checks/final-check.ts';
import { type Finding, type Reading, checkPositions, checkReading } from '../checks/history-check.ts';
import { History, type WriteRecord } from '../clients/history.ts';
import { readKeys } from '../clients/pipelined-reads.ts';
import type { RowContext, RowResult } from './row.ts';
import { compareDigests, readTable } from '../checks/table-reader.ts';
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
const SUCCEEDED_SHARE_MIN = 0.8;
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
  readonly #history = new History(() => performance.now());

  constructor(context: RowContext, fault: Fault, directories: ClusterDirectories) {
    this.#context = context;
    this.#fault = fault;
    this.#directories = directories;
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
      this.#reportRound(round);
      if (findings.length > 0) return this.#result(round - firstRound + 1, findings);
    }
    return this.#result(rounds, await this.#finish(cluster));
  }

  async #runRound(cluster: TortureCluster, workload: Workload, round: number): Promise<readonly Finding[]> {
    const { random } = this.#context;
    const load = workload.start(round);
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
    this.#requireLoad(round, load, strikeMs);
    return this.#judge(cluster, round, struck);
  }

  /** A fault that strikes a cluster which is broken already proves nothing. */
  #requireLoad(round: number, load: Load, strikeMs: number): void {
    const undisturbed = this.#history.records.filter(
      (write) => write.round === round && write.endMs < strikeMs,
    );
    const succeeded = undisturbed.filter(({ outcome }) => outcome === 'acknowledged' || outcome === 'absent');
    if (succeeded.length < undisturbed.length * SUCCEEDED_SHARE_MIN) {
      throw new Error(
        `round ${round}: ${succeeded.length} of ${undisturbed.length} writes succeeded before the ` +
          `fault, expected ${SUCCEEDED_SHARE_MIN * 100} %: ${JSON.stringify(load.counts)}`,
      );
    }
  }

  /** First the primary, which decides what became of the unknown writes, then the replica. */
  async #judge(
    cluster: TortureCluster,
    round: number,
    struck: 'primary' | 'replica',
  ): Promise<readonly Finding[]> {
    const { primary, replica } = cluster;
    const keys = this.#keysToRead(round);
    const lsn = await primary.visibleLsn();
    const onPrimary = await readKeys(primary.url, keys);
    const primaryFindings = onNode('primary', this.#judgeReadings(onPrimary));
    if (primaryFindings.length > 0) return primaryFindings;
    this.#history.settle(round, onPrimary);

    await replica.showsLsn(lsn);
    const replicaFindings = onNode('replica', this.#judgeReadings(await readKeys(replica.url, keys)));
    if (replicaFindings.length > 0 || !this.#areTablesDue(round)) return replicaFindings;

    // The digests first: for them a node brings its table up to date. A snapshot of an older one would be
    // given to all who ask in the next five seconds.
    const different = await compareDigests(primary.url, replica.url, lsn);
    const table = await readTable(cluster[struck].url, lsn, this.#context.workbench);
    return [...different, ...onNode(struck, this.#judgeTable(table))];
  }

  #areTablesDue(round: number): boolean {
    const { firstRound, rounds } = this.#context;
    return round === firstRound + rounds - 1 || (this.#fault.areTablesDue?.(round) ?? true);
  }

  #keysToRead(round: number): readonly string[] {
    const { random } = this.#context;
    const keys = new Set(Workload.sharedKeys);
    const { records } = this.#history;
    for (const write of records) if (write.round === round) keys.add(write.key);
    for (let sampled = 0; sampled < OLD_KEYS_SAMPLED; sampled += 1) keys.add(random.pick(records).key);
    return [...keys];
  }

  #judgeReadings(readings: readonly Reading[]): readonly Finding[] {
    if (readings.length === 0) throw new Error('no key was read: an empty check proves nothing');
    return readings.flatMap((reading) => checkReading(reading, this.#history.writesOf(reading.key)) ?? []);
  }

  /** Every key that was ever written, and whatever else the node holds. */
  #judgeTable(table: ReadonlyMap<string, Reading>): readonly Finding[] {
    const keys = new Set([...this.#history.keys, ...table.keys()]);
    return this.#judgeReadings(
      [...keys].map((key) => table.get(key) ?? { key, value: null, position: undefined }),
    );
  }

  async #finish(cluster: TortureCluster): Promise<readonly Finding[]> {
    const keys = [...new Set([...this.#history.keys, ...Workload.sharedKeys])];
    const readings = await readKeys(cluster.primary.url, keys);
    const findings = [
      ...onNode('primary', this.#judgeReadings(readings)),
      ...onNode('replica', this.#judgeReadings(await readKeys(cluster.replica.url, keys))),
      ...checkPositions(this.#history.records),
      ...(await verifyNodes([cluster.primary.url, cluster.replica.url])),
    ];
    // The replica first: it takes what the primary still has to send.
    await cluster.replica.stop();
    await cluster.primary.stop();
    return [
      ...findings,
      ...checkLogs({
        primaryDirectory: this.#directories.primary,
        replicaDirectory: this.#directories.replica,
        readings,
      }),
    ];
  }

  #reportRound(round: number): void {
    const writes = this.#history.records.filter((write) => write.round === round);
    const { acknowledged, refused, unknown } = countsOf(writes);
    this.#context.onRound({ round, acknowledged, refused, unknown });
  }

  #result(rounds: number, findings: readonly Finding[]): RowResult {
    return { rounds, ...countsOf(this.#history.records), findings, notes: this.#fault.notes?.() ?? [] };
  }
}

function onNode(name: string, findings: readonly Finding[]): readonly Finding[] {
  return findings.map((finding) => ({ ...finding, detail: `on the ${name}: ${finding.detail}` }));
}

function countsOf(writes: readonly WriteRecord[]): {
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
} {
  const count = (outcome: WriteRecord['outcome']): number =>
    writes.filter((write) => write.outcome === outcome).length;
  return { acknowledged: count('acknowledged'), refused: count('refused'), unknown: count('unknown') };
}
