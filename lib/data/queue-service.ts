/** Describes the job queues: their lengths from the table, and on a primary also their traffic. */
import { isShiplogError } from '../base/errors.ts';
import { commitsWrites } from '../cluster/role-machine.ts';
import type { Clock } from '../env/time/clock.ts';
import { groupLinesIn } from '../protocol/collection-mark.ts';
import { readableText } from '../protocol/member-text.ts';
import { type Queue, type QueueGroup, type QueuesDocument, byUrgency } from '../protocol/queues-document.ts';
import type { EngineSource } from './engine-source.ts';
import { QueueActivity } from './queues/queue-activity.ts';
import { QueueCensus } from './queues/queue-census.ts';
import type { Reads } from './read-api.ts';

export interface QueueHost extends Pick<EngineSource, 'state' | 'readableEngine'> {
  readonly clock: Clock;
}

const SITES_MAX = 32;
/** This bounds the queues of all sites together, and so the series in Prometheus. */
const SITE_QUEUES_MAX = 100;
const GROUPS_MAX = 10;
const GROUP_NAME_LENGTH_MAX = 100;

export class QueueService {
  readonly activity: QueueActivity;
  readonly #host: QueueHost;
  readonly #reads: Pick<Reads, 'read' | 'readCollection'>;
  readonly #census: QueueCensus;
  /** The prefixes of the gateways that have reported. The latest comes last. */
  readonly #sites = new Set<string>();

  constructor(host: QueueHost, reads: Pick<Reads, 'read' | 'readCollection'>) {
    this.#host = host;
    this.#reads = reads;
    this.#census = new QueueCensus(host.clock);
    this.activity = new QueueActivity(host.clock);
  }

  noteSite(prefix: string): void {
    this.#sites.delete(prefix);
    this.#sites.add(prefix);
    if (this.#sites.size > SITES_MAX) this.#sites.delete(this.#sites.values().next().value!);
  }

  /**
   * Returns the queues that this node has found under a prefix so far.
   * @throws ShiplogError `not-ready`, `disk-full` or `store-failed`.
   */
  measure(prefix: string): Promise<QueuesDocument> {
    return this.#measureUnder([prefix], Infinity);
  }

  /** Works like `measure` for the prefixes of all gateways. Without a gateway, it costs nothing. */
  measureSites(): Promise<QueuesDocument> {
    return this.#measureUnder([...this.#sites], SITE_QUEUES_MAX);
  }

  async #measureUnder(prefixes: readonly string[], countMax: number): Promise<QueuesDocument> {
    const isPrimary = commitsWrites(this.#host.state());
    const documents = prefixes.map((prefix) =>
      this.#census.measure(
        this.#host.readableEngine(),
        prefix,
        isPrimary ? this.activity.busiestUnder(prefix) : [],
      ),
    );
    // One site may lie within another.
    const byKey = new Map(documents.flatMap(({ queues }) => queues).map((queue) => [queue.key, queue]));
    const queues: Queue[] = [];
    for (const queue of byKey.values()) {
      const traffic = isPrimary && this.activity.trafficOf(queue.key);
      const groups = queue.type === 'stream' && (await this.#groupsOf(queue.key));
      queues.push({ ...queue, ...(traffic && { traffic }), ...(groups && { groups }) });
    }
    return {
      queues: queues.sort(byUrgency).slice(0, countMax),
      isSearching: documents.some(({ isSearching }) => isSearching),
    };
  }

  /** A damaged stream must not hide the other queues. */
  async #groupsOf(key: string): Promise<QueueGroup[]> {
    const value = this.#reads.read(key)?.value;
    if (typeof value !== 'string' || groupLinesIn(value) === undefined) return [];
    try {
      const result = await this.#reads.readCollection(key, { order: 'stored', limit: 1, groups: true });
      return (result?.groups ?? []).slice(0, GROUPS_MAX).map(({ name, lag, pendingCount }) => ({
        name: readableText(name, GROUP_NAME_LENGTH_MAX),
        lag,
        pendingCount,
      }));
    } catch (error) {
      if (isShiplogError(error, 'damages-collection')) return [];
      throw error;
    }
  }
}
