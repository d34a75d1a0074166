/**
 * Redis support inside a node: its extension, and the service behind the routes of `../routes`. The evaluator
 * loads on demand, so that a node without gateways spends no memory on it.
 */
import { assert, expectedError } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { MetricReading } from '../../env/observe/metric-reading.ts';
import type { ExtensionHost, NodeExtension, WritePath } from '../../node/extension.ts';
import type { BatchHooks, BatchWrite } from '../../services/write-api.ts';
import { commitCondition } from '../../services/write-results.ts';
import type { CollectionResult } from '../collections/collection-read.ts';
import type { CacheLeaseAnswer, CacheLeasePoll } from '../protocol/cache-lease-document.ts';
import type { CollectionRequest } from '../protocol/collection-document.ts';
import { EVENT_FLAGS_SUFFIX } from '../../protocol/gateway-setting.ts';
import type { StagingAnswer, StagingStep } from '../protocol/staging-document.ts';
import { QueueService } from '../queue-monitor/queue-service.ts';
import type { RedisCalls } from './commands/redis-calls.ts';
import type { RedisCallWrite, RedisResult } from './commands/redis-write.ts';
import { EventSettings } from './notifications/event-settings.ts';
import { RedisWritePath } from './redis-write-path.ts';
import type { WriteOrigin } from './write-origin.ts';

export class RedisSupport implements NodeExtension {
  readonly logger: Logger;
  readonly queues: QueueService;
  readonly #host: ExtensionHost;
  readonly #events: EventSettings;
  #lastPath: RedisWritePath | undefined;
  #calls: Promise<RedisCalls> | undefined;

  constructor(host: ExtensionHost) {
    this.#host = host;
    this.logger = host.logger;
    this.#events = new EventSettings(host);
    this.queues = new QueueService(host, {
      read: (key) => host.reads.read(key),
      readCollection: (key, request) => this.readCollection(key, request),
    });
    host.role.changes.listen(() => {
      if (host.role.state !== 'primary') this.#path?.cacheLeases.revokeAll();
    });
  }

  static of({ extension }: { readonly extension: NodeExtension | undefined }): RedisSupport {
    assert(extension instanceof RedisSupport, 'the node was assembled with Redis support');
    return extension;
  }

  extendWritePath(path: WritePath): RedisWritePath {
    return (this.#lastPath = new RedisWritePath(this.#host, path, this.#events));
  }

  metricReadings(mayReadKeys: boolean): Promise<readonly MetricReading[]> {
    return this.queues.metricReadings(mayReadKeys || this.#host.live().showsQueueNames === true);
  }

  async close(): Promise<void> {
    const calls = await this.#calls?.catch(() => undefined);
    await calls?.stop();
  }

  /** Notes that gateways use this prefix. */
  notePrefix(prefix: string): void {
    this.queues.noteSite(prefix);
    this.#events.notePrefix(prefix);
    this.#path?.tasks.forEach((task) => task.wake());
  }

  /** Evaluates and commits a gateway's transactions. It throws as `RedisCalls.execute` does. */
  async execute(write: RedisCallWrite): Promise<RedisResult> {
    this.#calls ??= import('./commands/redis-calls.ts').then(
      (loaded) => new loaded.RedisCalls({ ...this.#host, queueActivity: this.queues.activity }),
    );
    return await (await this.#calls).execute(write);
  }

  /** @throws ShiplogError `not-primary`, `bad-request` or `batch-too-large`. */
  stage(step: StagingStep, writes: readonly BatchWrite[]): Promise<StagingAnswer> {
    return this.#host.admission.onPrimary(({ engine }) => {
      const operations = writes.map(({ operation, condition }) => ({
        operation,
        condition: commitCondition(condition, operation.key, engine),
      }));
      return this.#path!.staging.execute(step, operations);
    });
  }

  /** @param discarded the writes that shorten job queues without taking a job, so that those stay stalled. */
  batchHooks(origin: WriteOrigin, firstKey: string, discarded: readonly BatchWrite[]): BatchHooks {
    const { step } = origin;
    return {
      addsWrites: step?.step === 'commit',
      allowsFill: step === undefined,
      commitFields: () => ({ origin, ownLocks: step && this.#path?.staging.locksOf(step.id) }),
      onWritten: (endLsn) => {
        for (const { operation } of discarded) this.queues.activity.onDiscard(operation.key, endLsn);
        if (step?.step === 'commit') this.#path?.staging.noteCommitted(step.id);
        if (firstKey.endsWith(EVENT_FLAGS_SUFFIX)) {
          this.notePrefix(firstKey.slice(0, -EVENT_FLAGS_SUFFIX.length));
        }
      },
    };
  }

  /** @throws ShiplogError `not-primary`. */
  async pollCacheLease(poll: CacheLeasePoll): Promise<CacheLeaseAnswer> {
    if (this.#path === undefined) {
      throw expectedError('not-primary', 'this node has no data for a near cache');
    }
    return await this.#path.cacheLeases.poll(poll);
  }

  /**
   * Returns a page of members, or undefined if the key holds no collection.
   * @throws ShiplogError `damages-collection`, `bad-request` or `not-ready`.
   */
  async readCollection(key: string, request: CollectionRequest): Promise<CollectionResult | undefined> {
    const { readCollection } = await import('../collections/collection-read.ts');
    const rows = {
      read: (rowKey: string) => this.#host.reads.read(rowKey),
      prefetch: (keys: readonly string[]) => this.#host.readGate.readableEngine().prefetchFromDisk(keys),
    };
    return readCollection(rows, key, request);
  }

  /** Undefined while the node's data is closed. */
  get #path(): RedisWritePath | undefined {
    return this.#host.generation.engine && this.#lastPath;
  }
}
