/** Follows a Redis server for as long as the connections to it last: see README.md. */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { sleep } from '../../../env/time/clock.ts';
import { type Bytes, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { KeyMapping } from '../key-mapping.ts';
import type { KeyNotice } from '../key-notice.ts';
import { KeyReader } from '../key-reader.ts';
import type { RedisAddress } from '../redis-address.ts';
import { RedisConnection, type RedisTls } from '../redis-connection.ts';
import { type RedisScanOptions, sortedNames } from '../redis-scan.ts';
import { ChangeFeed } from './change-feed.ts';
import { type BothSides, differingKeys, namesOnBothSides } from './both-sides.ts';
import type { FollowTarget } from './follow-target.ts';
import { KeyCopier } from './key-copier.ts';
import { KnownStreams } from './known-streams.ts';
import { NameMap } from './name-map.ts';
import type { Selection } from './selection.ts';
import type { SitePrimary } from './site-primary.ts';
import { type FollowEnd, type LateChanges, TOO_MANY, Verdict } from './verdict.ts';

export interface FollowOptions extends RedisScanOptions {
  readonly address: RedisAddress;
  readonly tls: RedisTls | undefined;
  readonly mapping: KeyMapping;
  readonly selection: Selection;
  readonly primary: SitePrimary;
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

/** The pause between two polls is a multiple of the last one's duration, which grows with the number of streams. */
const POLL_REST = { factor: 4, msMin: 1_000, msMax: 10_000 };

export class FollowSession {
  readonly #options: FollowOptions;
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
    const { address, tls, mapping, selection, primary, target, collections, clock } = this.#options;
    using feed = await ChangeFeed.open({
      address,
      tls,
      clock,
      primary,
      prefix: bytesOfText(selection.prefix),
      onChanged: (name) => this.#noteChange(name),
      onUnknownChange: (reason) => this.#noteUnknownChange(reason),
    });
    using redis = await RedisConnection.open(address, tls);
    redis.keepAlive(clock);
    const checkPrimary = async (): Promise<void> => primary.check((await redis.call(['INFO'])) as string);
    const reader = await KeyReader.open(redis, { mapping, collections, clock, onNotice: () => {} });
    await onConnected(redis);
    this.#feed = feed;
    this.#sides = { redis, reader, mapping, target, streams: new KnownStreams(redis, clock), clock };
    const copier = (this.#copier = new KeyCopier({
      ...this.#sides,
      groupCalls: () => feed.counts.groupCalls,
      checkPrimary,
      onDropped: () => this.#noteUnknownChange(TOO_MANY),
    }));
    const followed = this.#follow(copier);
    const tasks = [followed, this.#compareWhenDue(copier), ...copier.start(this.#ending.signal)];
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
    if (!this.#options.selection.has(name)) return;
    if (this.#late === undefined) this.#copier?.add(name);
    else this.#late.names.set(name, true);
  }

  #noteUnknownChange(reason: string): void {
    if (this.#late !== undefined) this.#late.unknownChanges.add(reason);
    else if (!this.#isComparisonDue) {
      this.#options.onComparing(reason);
      this.#isComparisonDue = true;
      this.#comparisonChanged.fire();
    }
  }

  async #compareWhenDue(copier: KeyCopier): Promise<void> {
    const { signal } = this.#ending;
    for (;;) {
      while (!this.#isComparisonDue) await this.#comparisonChanged.next(signal);
      this.#isComparisonDue = false;
      this.#comparedCount = 0;
      copier.losses.clear();
      this.#sides.streams.clear();
      this.#options.target.foreign.suspects.clear();
      for await (const names of sortedNames(namesOnBothSides(this.#sides, this.#options), this.#options)) {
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

  async #follow(copier: KeyCopier): Promise<FollowEnd> {
    const { stop, clock } = this.#options;
    const { signal } = this.#ending;
    const pauseEnd = AbortSignal.any([stop, signal]);
    while (!stop.aborted) {
      const startMs = clock.monotonicMs();
      await this.#poll(copier);
      await this.#clearSuspects();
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
    const late = (this.#late = {
      names: new NameMap<true>(),
      before: this.#feed.counts,
      unknownChanges: new Set<string>(),
    });
    while (this.#comparedCount !== undefined || this.#isComparisonDue) {
      await this.#comparisonChanged.next(signal);
    }
    await copier.flush(signal);
    // An upload that ran during the poll may have had a stream from before it.
    await this.#queueStaleStreams(copier);
    await copier.flush(signal);
    const { losses } = copier;
    return new Verdict({ ...this.#options, sides: this.#sides, feed: this.#feed, losses, late }).reach(
      signal,
    );
  }

  /** Queues all changes up to now. */
  async #poll(copier: KeyCopier): Promise<void> {
    const { target, streams } = this.#sides;
    const gap = await target.check();
    if (gap !== undefined) this.#noteUnknownChange(gap);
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

  /** Forgets the suspects that equal their originals, so that expired keys don't pile up until the last step. */
  async #clearSuspects(): Promise<void> {
    const { mapping, target } = this.#sides;
    const { suspects } = target.foreign;
    const fresh = [...suspects.entries].flatMap(([key, suspect]) => {
      const name = suspect.differs ? undefined : mapping.nameOf(key);
      return name === undefined ? [] : [{ key, name, suspect }];
    });
    const names = fresh.map(({ name }) => name);
    const differing = new Set<Bytes>();
    for await (const name of differingKeys(names, this.#sides)) differing.add(name);
    for (const { key, name, suspect } of fresh) {
      suspect.differs = differing.has(name);
      if (!suspect.differs && suspects.entries.get(key) === suspect) suspects.delete(key);
    }
  }
}
