/** Describes the job queues: their lengths from the table, and on a primary also their traffic and stalls. */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { isShiplogError } from '../../base/errors.ts';
import { commitsWrites } from '../../cluster/role-machine.ts';
import { sleep } from '../../env/time/clock.ts';
import { groupLinesIn } from '../../protocol/collection-mark.ts';
import { readableText } from '../protocol/member-text.ts';
import {
  type Queue,
  type QueueGroup,
  type QueuesDocument,
  STUCK_AFTER_MS,
  type Stall,
  byUrgency,
} from '../../protocol/queues-document.ts';
import type { ServiceState } from '../../services/service-state.ts';
import { type NamedQueue, QUEUES_MAX } from './known-queues.ts';
import { QueueActivity } from './queue-activity.ts';
import { QueueCensus } from './queue-census.ts';
import { QueuePatterns, bullMqMetaKeyOf } from './queue-patterns.ts';
import { StallTimers } from './stall-timers.ts';
import type { ReadService } from '../../services/read-service.ts';
import type { MetricReading } from '../../env/observe/metric-reading.ts';
import type { CollectionResult } from '../collections/collection-read.ts';
import type { CollectionRequest } from '../protocol/collection-document.ts';
import { QueueReadings } from './queue-readings.ts';

export interface QueueHost extends Pick<ServiceState, 'clock' | 'role' | 'generation' | 'readGate'> {
  readonly live: () => { readonly queueKeys?: readonly string[]; readonly queueStuckMs?: number };
}

interface QueueReads extends Pick<ReadService, 'read'> {
  readCollection(key: string, request: CollectionRequest): Promise<CollectionResult | undefined>;
}

/** A scrape waits this long for the queues, because a consumer group's lag may need pages from the disk. */
const METRICS_WAIT_MS = 2_000;
const SITES_MAX = 32;
/** This bounds the queues of all sites together. */
const SITE_QUEUES_MAX = 200;
/** This many busy keys that are no queues are shown however short they are. */
const BUSY_MAX = 20;
const GROUPS_MAX = 10;
const GROUP_NAME_LENGTH_MAX = 100;

export class QueueService {
  readonly activity: QueueActivity;
  readonly #host: QueueHost;
  readonly #reads: QueueReads;
  readonly #census: QueueCensus;
  readonly #readings: QueueReadings;
  /** The prefixes of the gateways that have reported. The latest comes last. */
  readonly #sites = new Set<string>();
  #patterns = new QueuePatterns([]);
  /** Only a primary has timers, from the first report of a gateway or the first question on. */
  #timers: StallTimers | undefined;

  constructor(host: QueueHost, reads: QueueReads) {
    this.#host = host;
    this.#reads = reads;
    this.#readings = new QueueReadings(host.clock);
    this.#census = new QueueCensus(host.clock, (candidate) => this.#isQueue(candidate));
    this.activity = new QueueActivity(host.clock, (key, lsn) => this.#timers?.noteDiscard(key, lsn));
  }

  get stuckAfterMs(): number {
    return this.#host.live().queueStuckMs ?? STUCK_AFTER_MS;
  }

  noteSite(prefix: string): void {
    this.#sites.delete(prefix);
    this.#sites.add(prefix);
    if (this.#sites.size > SITES_MAX) this.#sites.delete(this.#sites.values().next().value!);
    this.#followNode();
  }

  /**
   * Returns the queues that this node has found under a prefix so far.
   * @throws ShiplogError `not-ready`, `disk-full` or `store-failed`.
   */
  measure(prefix: string): Promise<QueuesDocument> {
    return this.#measureUnder([prefix], Infinity);
  }

  /**
   * Works like `measure` for the prefixes of all gateways. Without a gateway, it costs nothing.
   * @param searchWaitMs how long to wait for the search for idle queues, if it is still running.
   */
  async measureSites(searchWaitMs = 0): Promise<QueuesDocument> {
    const document = await this.#measureUnder([...this.#sites], SITE_QUEUES_MAX);
    if (!document.isSearching || searchWaitMs === 0) return document;
    await Promise.race([this.#census.untilSearched(), sleep(this.#host.clock, searchWaitMs)]);
    return this.measureSites();
  }

  async metricReadings(showsNames: boolean): Promise<readonly MetricReading[]> {
    const queues = await Promise.race([this.#queuesOfPrimary(), sleep(this.#host.clock, METRICS_WAIT_MS)]);
    return this.#readings.of(queues ?? [], { showsNames, stuckAfterMs: this.stuckAfterMs });
  }

  /** A node that can't read its table still has its other metrics, which say why. */
  async #queuesOfPrimary(): Promise<readonly Queue[]> {
    try {
      return commitsWrites(this.#host.role.state) ? (await this.measureSites()).queues : [];
    } catch (error) {
      if (isShiplogError(error)) return [];
      throw error;
    }
  }

  async #measureUnder(prefixes: readonly string[], countMax: number): Promise<QueuesDocument> {
    if (prefixes.length > 0) this.#followNode();
    const documents = prefixes.map((prefix) =>
      this.#census.measure(this.#host.readGate.readableEngine(), prefix, this.#activeUnder(prefix)),
    );
    // One site may lie within another.
    const byKey = new Map(documents.flatMap(({ queues }) => queues).map((queue) => [queue.key, queue]));
    const queues: Queue[] = [];
    for (const queue of byKey.values()) queues.push(await this.#describe(queue));
    return {
      queues: queues.sort(byUrgency).slice(0, countMax),
      isSearching: documents.some(({ isSearching }) => isSearching),
    };
  }

  /** Catches up with a reload of the options, and with a change of the node's role or data. */
  #followNode(): void {
    const { queueKeys = [] } = this.#host.live();
    if (!isDeepStrictEqual(queueKeys, this.#patterns.declared)) {
      this.#patterns = new QueuePatterns(queueKeys);
      this.#census.reset();
      this.#timers?.prune();
    }
    const engine = commitsWrites(this.#host.role.state) ? this.#host.generation.engine : undefined;
    if (this.#timers?.follows(engine) === false) {
      this.#timers.stop();
      this.#timers = undefined;
      this.activity.forgetAwaitedLists();
    }
    if (engine === undefined) return;
    this.#timers ??= new StallTimers(engine, this.#host.clock, (candidate) => this.#mayBeQueue(candidate));
  }

  /** Returns the stalled and the busy keys, which only a primary knows. */
  #activeUnder(prefix: string): readonly NamedQueue[] {
    if (this.#timers === undefined) return [];
    const busy = this.activity.busiestUnder(prefix);
    return [
      ...this.#timers.stalledUnder(prefix).slice(0, QUEUES_MAX),
      ...busy.filter((each) => each.type !== 'stream' && this.#isQueue(each)).slice(0, QUEUES_MAX),
      ...busy.slice(0, BUSY_MAX),
    ];
  }

  #isQueue(candidate: NamedQueue): boolean {
    if (!this.#mayBeQueue(candidate)) return false;
    if (candidate.type !== 'stream') return true;
    const value = this.#host.generation.engine?.table.get(candidate.key)?.value;
    return typeof value === 'string' && groupLinesIn(value) !== undefined;
  }

  /** Judges a key without reading it. To be a queue, a stream also needs a consumer group. */
  #mayBeQueue(candidate: NamedQueue): boolean {
    const { key, type } = candidate;
    const verdict = this.#patterns.verdictOn(candidate, this.#databasePrefixOf(key));
    return verdict ?? (type === 'stream' || this.activity.isAwaitedList(key) || this.#isBullMq(candidate));
  }

  #isBullMq(candidate: NamedQueue): boolean {
    const metaKey = bullMqMetaKeyOf(candidate);
    try {
      return metaKey !== undefined && this.#host.generation.engine?.table.get(metaKey) !== undefined;
    } catch (error) {
      // The timers ask during a commit that is already durable. A damaged table must not fail that commit.
      if (isShiplogError(error)) return false;
      throw error;
    }
  }

  /** Returns the site's prefix with the database's number. If no gateway has reported, the first number counts. */
  #databasePrefixOf(key: string): string {
    let siteLength = 0;
    for (const site of this.#sites) if (key.startsWith(site)) siteLength = Math.max(siteLength, site.length);
    return key.slice(0, siteLength) + (/^(?:[^/]*\/)*?\d+\//.exec(key.slice(siteLength))?.[0] ?? '');
  }

  async #describe(found: Queue): Promise<Queue> {
    const { key, type } = found;
    const isQueue = this.#isQueue(found);
    const traffic = this.#timers && this.activity.trafficOf(key);
    const queue = { ...found, isQueue, label: labelOf(key), ...(traffic && { traffic }) };
    const timers = isQueue ? this.#timers : undefined;
    if (type === 'stream') {
      const groups = await this.#groupsOf(key, timers);
      const stall = groups[0]?.stall;
      return { ...queue, groups, ...(stall && { stall }) };
    }
    if (timers === undefined) return queue;
    const timer = timers.timerOf(found);
    // One commit may hold both a pop and a push, and then the length does not show the pop.
    const sinceMs = timer && Math.max(timer.sinceMs, this.activity.lastTakenMsOf(key));
    return { ...queue, stall: this.#stallSince(sinceMs) };
  }

  /** Puts the group that has stalled longest first. A damaged stream must not hide the other queues. */
  async #groupsOf(key: string, timers: StallTimers | undefined): Promise<QueueGroup[]> {
    const value = this.#reads.read(key)?.value;
    if (typeof value !== 'string' || groupLinesIn(value) === undefined) return [];
    try {
      const result = await this.#reads.readCollection(key, { order: 'stored', limit: 1 });
      const groupTimers = timers?.timerOf({ key, type: 'stream' })?.groups;
      const groups = (result?.groups ?? []).map(({ name, lag, pendingCount }) => {
        const sinceMs = lag === 0 ? undefined : groupTimers?.get(JSON.stringify(name))?.sinceMs;
        return {
          name: readableText(name, GROUP_NAME_LENGTH_MAX),
          label: labelOf(readableText(name)),
          lag,
          pendingCount,
          ...(timers && { stall: this.#stallSince(sinceMs) }),
        };
      });
      groups.sort((one, other) => (other.stall?.durationMs ?? 0) - (one.stall?.durationMs ?? 0));
      return groups.slice(0, GROUPS_MAX);
    } catch (error) {
      if (isShiplogError(error, 'damages-collection')) return [];
      throw error;
    }
  }

  #stallSince(sinceMs: number | undefined): Stall {
    const durationMs = sinceMs === undefined ? 0 : Math.round(this.#host.clock.monotonicMs() - sinceMs);
    return { durationMs, isStuck: durationMs > this.stuckAfterMs };
  }
}

/** The number depends only on the name, so a silenced alert keeps its meaning after a restart or a failover. */
function labelOf(name: string): string {
  return `#${hash('sha256', name, 'buffer').readUInt32BE()}`;
}
