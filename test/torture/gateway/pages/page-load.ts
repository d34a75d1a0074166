/**
 * Runs undo, flush and eviction beside the writers, each in a database of its own. In the end, each node must store
 * exactly the pages that its heads reach.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Finding } from '../../checks/history-check.ts';
import type { RovingCluster, Seat } from '../../rig/roving-cluster.ts';
import { within } from '../../rig/within.ts';
import type { SideLoad } from '../campaign.ts';
import { BUSY_UNDO_DATABASE, undoBusyLedgers } from './busy-undo.ts';
import { CACHE_DATABASE, overfillCache } from './cache.ts';
import { EXACT_UNDO_DATABASE, undoQuietLedgers } from './exact-undo.ts';
import { FLUSHED_DATABASE, flushBusyLedgers } from './flushes.ts';
import type { Lane } from './lane.ts';
import { LedgerClient } from './ledger-client.ts';
import { Lull } from './lull.ts';
import { GATEWAY_PREFIX, prefixOf, storedRows } from './node-calls.ts';
import { type PageCensus, censusOf } from './page-check.ts';
import { Tally } from './tally.ts';

const WRITERS_DATABASE = 0;
const LEDGER_DATABASES = [BUSY_UNDO_DATABASE, EXACT_UNDO_DATABASE, FLUSHED_DATABASE, CACHE_DATABASE];
const AUDIT_PAUSE_MS_MAX = 500;
/** A run of one round may need this much more time until each kind of work has succeeded. */
const OVERTIME_MS_MAX = 45_000;
/** An orphan goes within two passes of the sweeper, which are 8 s apart. */
const SWEPT_MS_MAX = 40_000;
const SWEPT_POLL_INTERVAL_MS = 1_000;
const PAGED_SHARE_MIN = 0.5;

export class PageLoad implements SideLoad {
  readonly #cluster: RovingCluster;
  readonly #ports: readonly number[];
  readonly #tally = new Tally();
  readonly #lull = new Lull();
  readonly #clients: LedgerClient[] = [];
  readonly #stopping = new AbortController();
  readonly #closing = new AbortController();
  readonly #runs: readonly Promise<void>[];
  readonly #errors: unknown[] = [];
  readonly #finalNotes: string[] = [];

  /** Starts the work. */
  constructor(cluster: RovingCluster, ports: readonly number[], random: SeededRandom) {
    this.#cluster = cluster;
    this.#ports = ports;
    setMaxListeners(0, this.#stopping.signal, this.#closing.signal);
    this.#runs = [undoBusyLedgers, undoQuietLedgers, flushBusyLedgers, overfillCache, auditPages].map(
      (work) => work(this.#newLane(random.fork())).catch((error: unknown) => void this.#errors.push(error)),
    );
  }

  get findings(): readonly Finding[] {
    return this.#tally.findings;
  }

  get notes(): readonly string[] {
    return [this.#tally.summary, ...this.#finalNotes];
  }

  /** @throws Error if there is no finding, but the run has not tested what it should. */
  async finish(): Promise<void> {
    const tally = this.#tally;
    await within(
      OVERTIME_MS_MAX,
      () => tally.lacking.length === 0 || tally.findings.length + this.#errors.length > 0,
    );
    this.#stopping.abort();
    await Promise.all(this.#runs);
    await this.#checkStoredPages();
    if (tally.findings.length > 0) return;
    if (this.#errors.length > 0) throw this.#errors[0];
    if (tally.lacking.length > 0) throw new Error(`expected some of each, but got ${tally.summary}`);
    await this.#checkPagedShare();
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
    this.#closing.abort();
    for (const client of this.#clients) client[Symbol.dispose]();
  }

  #newLane(random: SeededRandom): Lane {
    const { signal } = this.#stopping;
    return {
      nodeUrls: this.#cluster.urls,
      random,
      tally: this.#tally,
      lull: this.#lull,
      closing: this.#closing.signal,
      connect: (database) => {
        const clients = this.#ports.map((port) => new LedgerClient(port, database, this.#tally));
        this.#clients.push(...clients);
        return clients;
      },
      async repeat(pauseMsMax, step) {
        while (!signal.aborted) {
          await step();
          // The signal only cuts the pause short.
          await sleep(random.below(pauseMsMax), undefined, { signal }).catch(() => {});
        }
      },
    };
  }

  async #checkStoredPages(): Promise<void> {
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
      this.#finalNotes.push(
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
      this.#finalNotes.push(note);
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
    if (census.pagedCount > 0 && census.damagedHeads.length === 0) tally.count('audits');
  });
}

async function censusAt({ name, url }: Seat, prefix: string): Promise<PageCensus> {
  const rows = await storedRows(url, prefix);
  if (rows === undefined) throw new Error(`node ${name} does not list its keys`);
  return censusOf(rows);
}

function reportDamage({ damagedHeads }: PageCensus, url: string, tally: Tally): void {
  for (const key of damagedHeads) {
    tally.report({ kind: 'lost', key, detail: `reaches a page that ${url} lacks` });
  }
}
