/** Decides whether the copy is exact, once the last step has copied all that it knew of. */
import { counted } from '../../../base/counted.ts';
import { sleep } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { type KeyNotice, shownKey } from '../key-notice.ts';
import type { RedisAddress } from '../redis-address.ts';
import { scanNames } from '../redis-scan.ts';
import { type BothSides, differingKeys, namesOnBothSides } from './both-sides.ts';
import { type ChangeFeed, FLUSHED, type ServerCounts } from './change-feed.ts';
import type { NameMap } from './name-map.ts';
import type { Selection } from './selection.ts';
import type { SitePrimary } from './site-primary.ts';

export interface FollowEnd {
  /** Describes a write that came after the last copy, if there was one. */
  readonly lateWrite: string | undefined;
  readonly losses: readonly KeyNotice[];
  /** The other reasons why the copy may not be exact. */
  readonly doubts: readonly string[];
  /** The numbers of selected keys. They are not from one moment, so they may differ by keys that expire. */
  readonly redisKeys: number;
  readonly copiedKeys: number;
}

/** What has changed since the last step began. */
export interface LateChanges {
  readonly before: ServerCounts;
  readonly names: NameMap<true>;
  readonly unknownChanges: Set<string>;
}

export interface VerdictOptions {
  readonly address: RedisAddress;
  readonly pattern: string;
  readonly selection: Selection;
  readonly primary: SitePrimary;
  readonly sides: BothSides;
  readonly feed: ChangeFeed;
  readonly losses: NameMap<KeyNotice>;
  readonly late: LateChanges;
}

/** The last step looks for further writes this long. */
const QUIET_MS = 1_000;
export const TOO_MANY = 'more keys have changed than fit into memory';

export class Verdict {
  readonly #options: VerdictOptions;
  readonly #sides: BothSides;

  constructor(options: VerdictOptions) {
    this.#options = options;
    this.#sides = options.sides;
  }

  /** @throws RedisError, or the cluster's error. */
  async reach(signal: AbortSignal): Promise<FollowEnd> {
    const { target, clock } = this.#sides;
    const [redisKeys, copiedKeys] = await Promise.all([
      this.#countRedisKeys(),
      target.countKeys(),
      sleep(clock, QUIET_MS, signal),
    ]);
    const lateWrite = await this.#findLateWrite();
    const losses = await this.#findLosses();
    return { lateWrite, losses, doubts: await this.#findDoubts(), redisKeys, copiedKeys };
  }

  async #countRedisKeys(): Promise<number> {
    if (this.#options.selection.isAll) return (await this.#sides.redis.call(['DBSIZE'])) as number;
    let count = 0;
    for await (const names of scanNames(this.#sides.redis, this.#options)) count += names.length;
    return count;
  }

  async #findLateWrite(): Promise<string | undefined> {
    const { late, losses } = this.#options;
    const { streams } = this.#sides;
    await this.#options.feed.sync();
    const names = [...late.names.entries.keys()];
    // The counter has to include the expiry of each of these names.
    await this.#options.feed.sync();
    const { groupCalls, expiredKeys } = this.#options.feed.counts;
    for (const reason of late.unknownChanges) {
      if (reason !== FLUSHED || !(await this.#hasOlderKey())) return reason;
    }
    if (late.names.hasDropped || (streams.hasDropped && groupCalls !== late.before.groupCalls)) {
      return TOO_MANY;
    }
    // A key that can't be copied shows no difference.
    const reader = this.#sides.reader.with({
      onNotice: (notice) => notice.isLoss === true && losses.set(notice.name, notice),
    });
    const name =
      (await differingKeys(names, { ...this.#sides, reader }).next()).value ??
      (await streams.findStale(groupCalls)).find(({ differs }) => differs)?.name;
    if (name !== undefined) return `${shownKey(name)} has changed`;
    // A job that was pushed and popped meanwhile leaves no difference, but its application is still running.
    const writtenCount = names.length - (expiredKeys - late.before.expiredKeys);
    return writtenCount > 0 && !(await this.#usesOtherDatabases())
      ? `${counted(writtenCount, 'key')} changed`
      : undefined;
  }

  /** A selected key from before the last step proves that a flush has hit another database. */
  async #hasOlderKey(): Promise<boolean> {
    const { late } = this.#options;
    for await (const names of scanNames(this.#sides.redis, this.#options)) {
      await this.#options.feed.sync();
      if (names.some((name) => !late.names.entries.has(name))) return true;
    }
    return false;
  }

  /** A database with nothing but a queue is empty most of the time, so its clients count too. */
  async #usesOtherDatabases(): Promise<boolean> {
    if (this.#options.feed.counts.hasOtherDatabases) return true;
    const clients = await this.#sides.redis.tryCall(['CLIENT', 'LIST']);
    const other = new RegExp(` db=(?!${this.#options.address.database ?? 0} )`);
    return typeof clients === 'string' && other.test(clients);
  }

  /** Redis refuses to tell the type of a forbidden key, even if it is deleted or in another database. SCAN tells. */
  async #findLosses(): Promise<readonly KeyNotice[]> {
    const { losses } = this.#options;
    const existing = new Set<KeyNotice>();
    if (losses.entries.size === 0) return [];
    for await (const names of scanNames(this.#sides.redis, this.#options)) {
      for (const name of names) {
        const loss = losses.entries.get(name);
        if (loss !== undefined) existing.add(loss);
      }
    }
    return [...losses.entries.values()].filter((loss) => existing.has(loss));
  }

  async #findDoubts(): Promise<readonly string[]> {
    const { losses, primary } = this.#options;
    const { target } = this.#sides;
    const gap = await target.check();
    const { value: changed } = await differingKeys(await this.#namesOfSuspects(), this.#sides).next();
    return [
      gap !== undefined && gap,
      changed !== undefined &&
        `the copy of ${shownKey(changed)} was changed in the cluster: another client writes there, or a bound of --evict is too small`,
      target.foreign.suspects.hasDropped && 'more keys were changed in the cluster than fit into memory',
      losses.hasDropped && 'more keys were left out than fit into memory',
      primary.mayBeCutOff && 'Redis has lost a replica and its Sentinels, which may have replaced it',
    ].filter((doubt) => doubt !== false);
  }

  /** The name of a hashed key has to be searched for. If neither side has it, they agree. */
  async #namesOfSuspects(): Promise<readonly Bytes[]> {
    const { mapping, target } = this.#sides;
    const suspects = target.foreign.suspects.entries;
    const known = [...suspects.keys()].flatMap((key) => mapping.nameOf(key) ?? []);
    if (known.length === suspects.size) return known;
    const found = new Set(known);
    for await (const names of namesOnBothSides(this.#sides, this.#options)) {
      for (const name of names) if (suspects.has(mapping.storedKey(name))) found.add(name);
    }
    return [...found];
  }
}
