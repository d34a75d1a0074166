/** Follows a Redis server for as long as the connections to it last: see README.md. */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { counted } from '../../../base/counted.ts';
import { sleep } from '../../../env/time/clock.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import { type Bytes, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { KeyMapping } from '../key-mapping.ts';
import { type KeyNotice, shownKey } from '../key-notice.ts';
import { KeyReader } from '../key-reader.ts';
import type { RedisAddress } from '../redis-address.ts';
import { RedisConnection, type RedisTls } from '../redis-connection.ts';
import { type RedisScanOptions, scanNames, sortedNames } from '../redis-scan.ts';
import { FIELD_DEADLINES } from '../server-notices.ts';
import { ChangeFeed, type ServerCounts } from './change-feed.ts';
import type { FollowTarget } from './follow-target.ts';
import { KeyCopier } from './key-copier.ts';
import { KnownStreams } from './known-streams.ts';
import { type BothSides, firstDiffering } from './late-writes.ts';
import { NameMap } from './name-map.ts';

export interface FollowOptions extends RedisScanOptions {
  readonly address: RedisAddress;
  readonly tls: RedisTls | undefined;
  readonly mapping: KeyMapping;
  readonly target: FollowTarget;
  /** Aborts when the operator asks for the last step. */
  readonly stop: AbortSignal;
  readonly onComparing: (reason: string) => void;
  /** Is called after each comparison, with the keys that the copy lacks. */
  readonly onCompared: (losses: Iterable<KeyNotice>) => void;
}

export interface FollowProgress {
  /** The names that the running comparison has passed on, or undefined if none runs. */
  readonly comparedCount: number | undefined;
  readonly uncopiedCount: number;
  readonly behindMs: number;
}

export interface FollowEnd {
  /** Describes a write that came after the last copy, if there was one. */
  readonly lateWrite: string | undefined;
  readonly losses: readonly KeyNotice[];
  /** The other reasons why the copy may not be exact. */
  readonly doubts: readonly string[];
}

/** What has changed since the last step began. */
interface LateChanges {
  readonly before: ServerCounts;
  readonly names: NameMap<true>;
  unknownChange?: string;
}

/** The pause between two polls is a multiple of the last one's duration, which grows with the number of streams. */
const POLL_REST = { factor: 4, msMin: 1_000, msMax: 10_000 };
/** The last step looks for further writes this long. */
const QUIET_MS = 1_000;
const TOO_MANY = 'more keys have changed than fit into memory';

export class FollowSession {
  readonly #options: FollowOptions;
  readonly #glob: Glob;
  readonly #ending = new AbortController();
  readonly #comparisonChanged = new Broadcast();
  /** These three exist once `run` has connected. */
  #feed!: ChangeFeed;
  #sides!: BothSides;
  #copier: KeyCopier | undefined;
  #isComparisonDue = true;
  #comparedCount: number | undefined = 0;
  #late: LateChanges | undefined;

  constructor(options: FollowOptions) {
    this.#options = options;
    this.#glob = new Glob(bytesOfText(options.pattern));
  }

  get progress(): FollowProgress {
    const behindMs = this.#options.clock.monotonicMs() - (this.#copier?.oldestMs ?? Infinity);
    return {
      comparedCount: this.#comparedCount,
      uncopiedCount: this.#copier?.uncopiedCount ?? 0,
      behindMs: Math.max(0, behindMs),
    };
  }

  /**
   * @param onConnected runs before the first write, once Redis has accepted all that the session needs.
   * @throws RedisError, or an error of the cluster that no retry mends.
   */
  async run(onConnected: (redis: RedisConnection) => Promise<void>): Promise<FollowEnd> {
    const { address, tls, mapping, target, collections, clock } = this.#options;
    using feed = await ChangeFeed.open({
      address,
      tls,
      prefix: this.#glob.prefix,
      onChanged: (name) => this.#noteChange(name),
      onUnknownChange: (reason) => this.#noteUnknownChange(reason),
    });
    using redis = await RedisConnection.open(address, tls);
    const reader = await KeyReader.open(redis, { mapping, collections, clock, onNotice: () => {} });
    await onConnected(redis);
    this.#feed = feed;
    this.#sides = { reader, mapping, target, streams: new KnownStreams(redis, clock), clock };
    const copier = (this.#copier = new KeyCopier({
      ...this.#sides,
      groupCalls: () => feed.counts.groupCalls,
      onDropped: () => this.#noteUnknownChange(TOO_MANY),
    }));
    const followed = this.#follow(copier);
    const tasks = [followed, this.#compareWhenDue(copier, redis), ...copier.start(this.#ending.signal)];
    try {
      // The other tasks end only by an error.
      return (await Promise.race(tasks)) as FollowEnd;
    } finally {
      this.#ending.abort();
      redis.close();
      // An upload of this session must not overwrite a key that the next one has copied.
      await Promise.allSettled(tasks);
    }
  }

  /** The first comparison covers what changes before there is a copier. */
  #noteChange(name: Bytes): void {
    if (!this.#glob.matches(name)) return;
    if (this.#late === undefined) this.#copier?.add(name);
    else this.#late.names.set(name, true);
  }

  #noteUnknownChange(reason: string): void {
    if (this.#late !== undefined) this.#late.unknownChange ??= reason;
    else if (!this.#isComparisonDue) {
      this.#options.onComparing(reason);
      this.#isComparisonDue = true;
      this.#comparisonChanged.fire();
    }
  }

  async #compareWhenDue(copier: KeyCopier, redis: RedisConnection): Promise<void> {
    const { signal } = this.#ending;
    for (;;) {
      while (!this.#isComparisonDue) await this.#comparisonChanged.next(signal);
      this.#isComparisonDue = false;
      this.#comparedCount = 0;
      copier.losses.clear();
      this.#sides.streams.clear();
      for await (const names of sortedNames(this.#namesOnBothSides(redis), this.#options)) {
        signal.throwIfAborted();
        for (const name of names) copier.add(name);
        this.#comparedCount += names.length;
        await copier.untilRoom(signal);
      }
      await copier.flush(signal);
      this.#comparedCount = undefined;
      if (!this.#isComparisonDue) this.#options.onCompared(copier.losses.entries.values());
      this.#comparisonChanged.fire();
    }
  }

  async *#namesOnBothSides(redis: RedisConnection): AsyncGenerator<readonly Bytes[], void> {
    yield* scanNames(redis, this.#options);
    for await (const names of this.#options.target.names()) {
      yield names.filter((name) => this.#glob.matches(name));
    }
  }

  async #follow(copier: KeyCopier): Promise<FollowEnd> {
    const { stop, clock } = this.#options;
    const { signal } = this.#ending;
    const pauseEnd = AbortSignal.any([stop, signal]);
    while (!stop.aborted) {
      const startMs = clock.monotonicMs();
      await this.#poll(copier);
      const restMs = Math.min(POLL_REST.factor * (clock.monotonicMs() - startMs), POLL_REST.msMax);
      await sleep(clock, Math.max(POLL_REST.msMin, restMs), pauseEnd).catch(() => signal.throwIfAborted());
    }
    return this.#finish(copier);
  }

  async #finish(copier: KeyCopier): Promise<FollowEnd> {
    const { signal } = this.#ending;
    while (this.#comparedCount !== undefined && !this.#isComparisonDue) {
      await this.#comparisonChanged.next(signal);
    }
    await this.#poll(copier);
    const late = (this.#late = { names: new NameMap<true>(), before: this.#feed.counts });
    while (this.#comparedCount !== undefined || this.#isComparisonDue) {
      await this.#comparisonChanged.next(signal);
    }
    await copier.flush(signal);
    // An upload that ran during the poll may have had a stream from before it.
    await this.#queueStaleStreams(copier);
    await copier.flush(signal);
    await sleep(this.#options.clock, QUIET_MS, signal);
    await this.#options.target.untilMeasured();
    return {
      lateWrite: await this.#findLateWrite(late),
      losses: [...copier.losses.entries.values()],
      doubts: await this.#findDoubts(copier),
    };
  }

  /** Queues all changes up to now. */
  async #poll(copier: KeyCopier): Promise<void> {
    const { target, streams } = this.#sides;
    if (await target.check()) this.#noteUnknownChange('a failover has lost writes');
    const callsBefore = this.#feed.counts.groupCalls;
    await this.#feed.sync();
    if (streams.hasDropped && this.#feed.counts.groupCalls !== callsBefore) this.#noteUnknownChange(TOO_MANY);
    else await this.#queueStaleStreams(copier);
  }

  async #queueStaleStreams(copier: KeyCopier): Promise<void> {
    for (const { name } of await this.#sides.streams.findStale(this.#feed.counts.groupCalls)) {
      copier.add(name);
    }
  }

  async #findLateWrite(late: LateChanges): Promise<string | undefined> {
    const { streams } = this.#sides;
    await this.#feed.sync();
    const names = [...late.names.entries.keys()];
    // The counter has to include the expiry of each of these names.
    await this.#feed.sync();
    const { groupCalls, expiredKeys, hasOtherDatabases } = this.#feed.counts;
    if (late.unknownChange !== undefined) return late.unknownChange;
    if (late.names.hasDropped || (streams.hasDropped && groupCalls !== late.before.groupCalls)) {
      return TOO_MANY;
    }
    const name =
      (await firstDiffering(names, this.#sides)) ??
      (await streams.findStale(groupCalls)).find(({ differs }) => differs)?.name;
    if (name !== undefined) return `${shownKey(name)} has changed`;
    // A job that was pushed and popped meanwhile leaves no difference, but its application is still running.
    const writtenCount = hasOtherDatabases ? 0 : names.length - (expiredKeys - late.before.expiredKeys);
    return writtenCount > 0 ? `${counted(writtenCount, 'key')} changed` : undefined;
  }

  async #findDoubts(copier: KeyCopier): Promise<readonly string[]> {
    const { target, collections } = this.#options;
    const hasFieldDeadlines = collections !== undefined && this.#feed.counts.hashesWithFieldDeadlines > 0;
    return [
      (await target.check()) && 'a failover has lost some of the last writes',
      target.mayHaveEvicted && 'a bound of --evict is too small for these keys: raise it',
      copier.losses.hasDropped && 'more keys were left out than fit into memory',
      hasFieldDeadlines && FIELD_DEADLINES,
    ].filter((doubt) => doubt !== false);
  }
}
