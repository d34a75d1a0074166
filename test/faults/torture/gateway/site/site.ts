/**
 * Runs the site's features and its operator beside the writers, through all rounds and faults. In the end, each node
 * must store exactly the pages that its roots reach.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../../support/seeded-random.ts';
import type { Finding } from '../../checks/history-check.ts';
import type { RovingCluster, Seat } from '../../rig/roving-cluster.ts';
import { within } from '../../rig/within.ts';
import type { Fault } from '../faults.ts';
import type { SiteGateways } from '../gateways.ts';
import { useGroups } from '../groups/consumer-groups.ts';
import { sendMessages } from '../messages/messages.ts';
import { OPERATED_DATABASE, type Premises } from '../operator/desk.ts';
import { operate } from '../operator/operator.ts';
import { BUSY_UNDO_DATABASE, undoBusyLedgers } from '../pages/busy-undo.ts';
import { CACHE_DATABASE, useCache } from '../pages/cache.ts';
import { EXACT_UNDO_DATABASE, undoQuietLedgers } from '../pages/exact-undo.ts';
import { FLUSHED_DATABASE, flushBusyLedgers } from '../pages/flushes.ts';
import { LedgerClient } from '../pages/ledger-client.ts';
import { Lull } from '../pages/lull.ts';
import { GATEWAY_PREFIX, prefixOf, storedRows } from '../pages/node-calls.ts';
import { type PageCensus, censusOf, damageIn } from '../pages/page-check.ts';
import { useQueues } from '../queues/job-queues.ts';
import { ReadLoad } from '../reads/read-load.ts';
import { runLargeScripts } from '../scripts/large-scripts.ts';
import { loadDivisorOf } from '../slowness.ts';
import { trackKeys } from '../tracking/tracking.ts';
import { countLostFills } from './fills.ts';
import type { Lane } from './lane.ts';
import { raceForLocks } from './locks.ts';
import { fillQuota } from './quota.ts';
import { Tally } from './tally.ts';

const WRITERS_DATABASE = 0;
const LEDGER_DATABASES = [
  BUSY_UNDO_DATABASE,
  EXACT_UNDO_DATABASE,
  FLUSHED_DATABASE,
  CACHE_DATABASE,
  OPERATED_DATABASE,
];
const AUDIT_PAUSE_MS_MAX = 1_000;
/** A run may need this much more time until each kind of work has succeeded. */
const OVERTIME_MS_MAX = 120_000;
/** An orphan goes within two passes of the sweeper, which are 8 s apart. */
const SWEPT_MS_MAX = 40_000;
const SWEPT_POLL_INTERVAL_MS = 1_000;
const PAGED_SHARE_MIN = 0.5;
/** The judges of these works measure times, and need a steady pace for that. */
const PACED_WORKS: ReadonlySet<unknown> = new Set([useQueues, useGroups, trackKeys]);

export class Site implements Disposable {
  readonly #cluster: RovingCluster;
  readonly #gateways: SiteGateways;
  readonly #slowness: number;
  readonly #reads: ReadLoad;
  readonly #tally = new Tally();
  readonly #lull = new Lull();
  readonly #clients: LedgerClient[] = [];
  readonly #stopping = new AbortController();
  readonly #closing = new AbortController();
  readonly #runs: readonly Promise<void>[];
  readonly #errors: unknown[] = [];
  #isFinishing = false;

  /** Starts the work. */
  constructor(
    premises: Premises,
    gateways: SiteGateways,
    gatewayFaults: readonly Fault[],
    random: SeededRandom,
  ) {
    this.#cluster = premises.cluster;
    this.#gateways = gateways;
    this.#slowness = premises.slowness;
    this.#reads = new ReadLoad(
      [...gateways.current, gateways.remote],
      this.#newLane(random.fork()),
      gatewayFaults,
    );
    setMaxListeners(0, this.#stopping.signal, this.#closing.signal);
    const works = [
      undoBusyLedgers,
      undoQuietLedgers,
      flushBusyLedgers,
      useCache,
      countLostFills,
      raceForLocks,
      fillQuota,
      useQueues,
      useGroups,
      runLargeScripts,
      sendMessages,
      trackKeys,
      auditPages,
      (lane: Lane) => operate(lane, premises),
    ];
    this.#runs = works.map((work) =>
      work(this.#newLane(random.fork(), { yieldsTime: !PACED_WORKS.has(work) })).catch((error: unknown) => {
        if (!this.#closing.signal.aborted) this.#errors.push(error);
      }),
    );
  }

  /** These strike in turn with the faults of the nodes. */
  get faults(): readonly Fault[] {
    return this.#reads.faults;
  }

  get findings(): readonly Finding[] {
    return [...this.#reads.findings, ...this.#tally.findings];
  }

  get notes(): readonly string[] {
    return [...this.#reads.notes, this.#tally.summary, ...this.#tally.notes];
  }

  /**
   * Ends the work, and judges what it has left. Only a thorough run waits for each kind of work, and for the sweeper.
   * @throws Error if there is no finding, but the run has not tested what it should.
   */
  async finish({ isThorough }: { readonly isThorough: boolean }): Promise<void> {
    this.#isFinishing = true;
    const tally = this.#tally;
    const hasFailed = (): boolean => this.findings.length + this.#errors.length > 0;
    if (!hasFailed()) await this.#reads.finish();
    if (isThorough) await within(OVERTIME_MS_MAX, () => tally.lacking.length === 0 || hasFailed());
    const isCutShort = !isThorough || hasFailed();
    this.#stopping.abort();
    if (isCutShort) this.#closing.abort();
    await Promise.all(this.#runs);
    for (const seat of this.#cluster.seats) {
      reportDamage(await censusAt(seat, GATEWAY_PREFIX), seat.url, tally);
    }
    if (!isCutShort) await this.#checkOrphans();
    if (this.findings.length > 0) return;
    if (this.#errors.length > 0) throw this.#errors[0];
    if (isThorough && tally.lacking.length > 0) {
      throw new Error(`expected some of each, but got ${tally.summary}`);
    }
    await this.#checkPagedShare();
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
    this.#closing.abort();
    this.#reads[Symbol.dispose]();
    for (const client of this.#clients) client[Symbol.dispose]();
  }

  /** @param yieldsTime makes the pauses longer still on a slow machine, for as long as rates are judged. */
  #newLane(random: SeededRandom, { yieldsTime = false } = {}): Lane {
    const { signal } = this.#stopping;
    const slowness = this.#slowness;
    const pauseFactor = (): number =>
      yieldsTime && !this.#isFinishing ? slowness * loadDivisorOf(slowness) : slowness;
    return {
      nodeUrls: this.#cluster.urls,
      gateways: this.#gateways,
      random,
      tally: this.#tally,
      lull: this.#lull,
      slowness,
      stopping: this.#stopping.signal,
      closing: this.#closing.signal,
      connect: (database, gateways = [this.#gateways.current[0]!, this.#gateways.previous]) => {
        const clients = gateways.map((gateway) => new LedgerClient(gateway, database, this.#tally));
        this.#clients.push(...clients);
        return clients;
      },
      async repeat(pauseMsMax, step) {
        while (!signal.aborted) {
          await step();
          // The signal only cuts the pause short.
          await sleep(pauseFactor() * random.below(pauseMsMax), undefined, { signal }).catch(() => {});
        }
      },
    };
  }

  async #checkOrphans(): Promise<void> {
    const startMs = performance.now();
    for (const seat of this.#cluster.seats) {
      let census!: PageCensus;
      const isSwept = async (): Promise<boolean> =>
        (census = await censusAt(seat, GATEWAY_PREFIX)).orphans.length === 0;
      await within(SWEPT_MS_MAX - (performance.now() - startMs), isSwept, SWEPT_POLL_INTERVAL_MS);
      const { pageCount, orphans } = census;
      reportDamage(census, seat.url, this.#tally);
      if (orphans.length > 0) {
        const detail = `is one of ${orphans.length} orphans on node ${seat.name} after ${SWEPT_MS_MAX} ms`;
        this.#tally.report({ kind: 'phantom', key: JSON.stringify(orphans[0]), detail });
      }
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      this.#tally.notes.push(
        `node ${seat.name}: ${pageCount} pages and ${orphans.length} orphans after ${seconds} s`,
      );
    }
  }

  async #checkPagedShare(): Promise<void> {
    const groups = { writers: [WRITERS_DATABASE], ledgers: LEDGER_DATABASES };
    for (const [name, databases] of Object.entries(groups)) {
      let [pagedCount, collectionCount] = [0, 0];
      for (const database of databases) {
        const census = await censusAt(this.#cluster.seats[0]!, prefixOf(database));
        pagedCount += census.pagedCount;
        collectionCount += census.collectionCount;
      }
      const note = `${name}: ${pagedCount} of ${collectionCount} collections have pages`;
      if (pagedCount <= PAGED_SHARE_MIN * collectionCount) throw new Error(`${note}, expected most of them`);
      this.#tally.notes.push(note);
    }
  }
}

/** A gateway's cache can hide a missing page, and the next write can replace it. So this asks the nodes all along. */
function auditPages({ repeat, random, nodeUrls, tally }: Lane): Promise<void> {
  return repeat(AUDIT_PAUSE_MS_MAX, async () => {
    const url = random.pick(nodeUrls);
    const rows = await storedRows(url, prefixOf(random.pick(LEDGER_DATABASES)));
    if (rows === undefined) return;
    const census = censusOf(rows);
    reportDamage(census, url, tally);
    if (census.pagedCount > 0 && census.damagedRoots.length === 0) tally.count('audits');
  });
}

async function censusAt({ name, url }: Seat, prefix: string): Promise<PageCensus> {
  const rows = await storedRows(url, prefix);
  if (rows === undefined) throw new Error(`node ${name} does not list its keys`);
  return censusOf(rows);
}

function reportDamage(census: PageCensus, url: string, tally: Tally): void {
  for (const finding of damageIn(census, url)) tally.report(finding);
}
