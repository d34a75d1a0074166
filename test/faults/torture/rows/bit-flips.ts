/**
 * Flips bits in the tables of a pair with automatic failover:
 *
 *   load → flip, in a running or a stopped node → readers go on → both tables are sound and equal → judge
 *
 * One node gets flipped values, and a flipped key or flips at random places of its file. The other node gets other
 * flipped values, except beside the random flips, which could hit the second copy of the same row.
 * No command is sent to any node.
 */
import { statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import { flipBit, offsetsOf } from '../../../support/damage-row.ts';
import { EtcdServer } from '../../../support/etcd-server.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { verifyNodes } from '../checks/final-check.ts';
import { type Finding, type Reading, checkReadings } from '../checks/history-check.ts';
import { History } from '../clients/history.ts';
import { readKeys } from '../clients/pipelined-reads.ts';
import { Workload } from '../clients/workload.ts';
import { TortureCluster, directoriesOf } from '../rig/cluster.ts';
import { within } from '../rig/within.ts';
import { countsOf } from '../runner/round-load.ts';
import type { Row, RowContext, RowResult } from '../runner/row.ts';

const ACKNOWLEDGED_MIN = 600;
const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 250;
/** The load goes on for a few scans after the flips. */
const AFTERMATH_MS = 2_500;
const AIMED_KEYS = 6;
const RANDOM_FLIPS = 20;
/** A node refuses to start with a flip in its schema or its position, which are in the first pages. */
const SPARED_BYTES = 16 * 4096;
const KINDS = ['index key', 'random places', 'row key'] as const;

export const bitFlips: Row = {
  name: 'bit-flips',
  summary:
    'bits flip in the tables of a pair under load: no client gets a wrong value, and the nodes repair themselves',
  requirements: ['etcd'],
  rounds: { full: 120, release: 12, short: 3 },
  run: (context) => new BitFlips(context).run(),
};

class BitFlips {
  readonly #context: RowContext;
  readonly #history = new History();
  readonly #findings: Finding[] = [];
  /** The keys that earlier rounds have written. Nothing changes them any more. */
  #settled: readonly Reading[] = [];
  #cluster!: TortureCluster;
  #readCount = 0;
  #refusedCount = 0;

  constructor(context: RowContext) {
    this.#context = context;
  }

  get #nodes(): readonly NodeProcess[] {
    return [this.#cluster.primary, this.#cluster.replica];
  }

  async run(): Promise<RowResult> {
    const { workbench, random, firstRound, rounds, nodeEnvironment, onRound } = this.#context;
    const etcd = await EtcdServer.start({
      directory: workbench.path('etcd'),
      onSpawn: (child) => workbench.addProcess(child),
    });
    this.#cluster = await TortureCluster.start(workbench, directoriesOf(workbench), {
      ...nodeEnvironment,
      SHIPLOG_ACK_DEFAULT: 'step',
      SHIPLOG_ARBITER: etcd.arbiterUrl(),
      SHIPLOG_CACHE_BYTES: '0',
      SHIPLOG_SCRUB_INTERVAL_MS: '1s',
    });
    const urls = this.#nodes.map(({ url }) => url);
    const workload = new Workload({
      urls,
      deletes: 'shared',
      ack: 'step',
      mayBeAlone: true,
      history: this.#history,
      random,
    });
    // The first flips need rows to aim at.
    await this.#runRound(workload, firstRound - 1, () => Promise.resolve());
    let done = 0;
    for (; done < rounds && this.#findings.length === 0; done += 1) {
      const round = firstRound + done;
      await this.#runRound(workload, round, () => this.#strike(round));
      onRound({ round, ...countsOf(this.#history.writesIn(round)) });
    }
    if (this.#findings.length === 0) this.#findings.push(...(await verifyNodes(urls)));
    const notes = [`${this.#refusedCount} of ${this.#readCount} reads met damage, and were refused`];
    return { rounds: done, ...countsOf(this.#history.records), findings: this.#findings, notes };
  }

  async #runRound(workload: Workload, round: number, strike: () => Promise<void>): Promise<void> {
    const load = workload.start(round);
    try {
      await load.acknowledged(ACKNOWLEDGED_MIN, TIMEOUT_MS);
      load.ease();
      await strike();
    } finally {
      await load.stop();
    }
    let readings: (readonly Reading[])[] = [];
    let obstacle: unknown;
    const readIfHealed = (): Promise<boolean> =>
      this.#readBothTables().then(
        (found) => (readings = found).length > 0,
        (error: unknown) => ((obstacle = error), false),
      );
    if (!(await within(TIMEOUT_MS, readIfHealed, POLL_INTERVAL_MS))) {
      throw new Error(`round ${round}: the tables did not become sound and equal: ${String(obstacle)}`);
    }
    for (const [index, each] of readings.entries()) {
      this.#findings.push(...checkReadings(this.#nodes[index]!.name, each, this.#history));
    }
    this.#history.settle(round, readings[0]!);
    this.#settled = readings[0]!.filter(({ key, value }) => key.startsWith('own-') && value !== null);
  }

  /** @throws Error while a node is damaged, behind or different. */
  async #readBothTables(): Promise<(readonly Reading[])[]> {
    const lsn = Math.max(...(await Promise.all(this.#nodes.map((node) => node.visibleLsn()))));
    const [one, other] = await Promise.all(this.#nodes.map((node) => node.digest(lsn)));
    const statuses = await Promise.all(this.#nodes.map((node) => node.status()));
    const isReady = statuses.every(
      ({ table, failover }) => table.verdict === 'sound' && failover?.isPossible === true,
    );
    if (one !== other || !one!.includes('"isSound":true') || !isReady) {
      throw new Error(
        `${one} ${other} ${JSON.stringify(statuses.map(({ state, table }) => ({ state, table })))}`,
      );
    }
    return Promise.all(this.#nodes.map(({ url }) => readKeys(url, [...this.#history.keys])));
  }

  async #strike(round: number): Promise<void> {
    const { random } = this.#context;
    const aimed = [...new Set(Array.from({ length: AIMED_KEYS + 1 }, () => random.pick(this.#settled)))];
    const isStopped = round % 2 === 0;
    const [victim, other] = round % 4 < 2 ? this.#nodes : this.#nodes.toReversed();
    if (isStopped) await victim!.stop();
    const paths = [await victim!.databasePath(), await other!.databasePath()];
    const kind = KINDS[round % KINDS.length]!;
    // In a row, the value follows the key, and begins with it.
    const rowsOf = (path: string, key: string): number[] => offsetsOf(path, `${key}${key}:`, 'table');
    for (const [index, { key }] of aimed.slice(1).entries()) {
      const path = paths[kind === 'random places' ? 0 : index % 2]!;
      for (const at of rowsOf(path, key)) {
        flipBit(path, at + key.length + random.below(key.length), random.below(8));
      }
    }
    const path = paths[0]!;
    const { key } = aimed[0]!;
    const offsets = {
      'index key': () => offsetsOf(path, key, 'index'),
      'row key': () => rowsOf(path, key),
      'random places': () =>
        Array.from(
          { length: RANDOM_FLIPS },
          () => SPARED_BYTES + random.below(Math.max(1, statSync(path).size - SPARED_BYTES)),
        ),
    }[kind]();
    for (const at of offsets) flipBit(path, at, random.below(8));
    if (isStopped) {
      await (
        victim === this.#cluster.primary ? this.#cluster.spawnPrimary() : this.#cluster.spawnReplica()
      ).ready();
    }

    for (const endMs = performance.now() + AFTERMATH_MS; performance.now() < endMs; await sleep(20)) {
      const readings = [...aimed, ...aimed.map(() => random.pick(this.#settled))];
      await Promise.all(
        this.#nodes.flatMap((node) => readings.map((reading) => this.#expectRead(node, reading))),
      );
    }
  }

  async #expectRead(node: NodeProcess, { key, value }: Reading): Promise<void> {
    const { status, body } = await node.request('GET', `/get/${key}?read=any`);
    this.#readCount += 1;
    if (status === 503 && body.includes('row-damaged')) this.#refusedCount += 1;
    if (status === 503 || (status === 200 && body === value)) return;
    const detail = `${node.name} answered ${status} ${body.slice(0, 200)}`;
    this.#findings.push({ kind: status === 404 ? 'lost' : 'phantom', key, detail });
  }
}
