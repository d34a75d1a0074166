/**
 * The near cache serves frequently read keys from the gateway's memory.
 *
 * The gateway holds a lease on each cached key: the primary invalidates the copy before it writes the key, so
 * a leased copy is never stale. Long polls to the primary request leases, renew them and receive
 * invalidations. See lib/redis/primary/cache-leases/README.md.
 */
import { messageOf } from '../../../base/errors.ts';
import { backoffMs } from '../../../env/time/backoff.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import {
  CACHE_LEASE_MS,
  type CacheLeaseAnswer,
  type CacheLeasePoll,
} from '../../protocol/cache-lease-document.ts';
import { Copies, type Row, type Version } from './copies.ts';
import { ReadCounts } from './read-counts.ts';

export interface NearCacheOptions extends Pick<CacheLeasePoll, 'borrowerId' | 'name'> {
  readonly clock: Clock;
  readonly send: (poll: CacheLeasePoll) => Promise<CacheLeaseAnswer>;
  readonly bytesMax: () => number;
  readonly warn: (message: string) => void;
}

/** The near cache's interface to CLIENT TRACKING: the keys that Redis clients are reading or have cached. */
export interface Tracking {
  has(key: string): boolean;
  /** Invalidates keys in the clients' caches, because the gateway no longer holds their leases. */
  end(keys: Iterable<string>): void;
}

export interface NearCacheFigures {
  /** Hits and misses count keys, not commands. */
  readonly hits: number;
  readonly misses: number;
  readonly recalls: number;
  readonly keyCount: number;
  readonly bytes: number;
  readonly hasLease: boolean;
  /** Why the last poll failed, if it did. */
  readonly refusal: string | undefined;
  /** A description of the limits that the near cache has hit recently, if any. */
  readonly limit: string | undefined;
}

/** A key is not served this close to its expiry, for which the primary sends no invalidation. */
const DEADLINE_MARGIN_MS = 2_000;
/** A cache that is unused for this long stops polling, and so loses its lease. */
const IDLE_MS = 10_000;
const POLL_BACKOFF = { firstMs: 100, maxMs: 5_000 };
const FAILURES_BEFORE_PAUSE = 2;
/** How long the statistics show a limit after it was last hit. */
const LIMIT_SHOWN_MS = 60_000;
const PENALTY = 'the primary withholds its lease, because writes have waited for this gateway';

export class NearCache {
  readonly #options: NearCacheOptions;
  readonly #copies: Copies;
  readonly #readCounts = new ReadCounts();
  readonly #counts = { hits: 0, misses: 0, recalls: 0 };
  #phase: 'idle' | 'polling' | 'paused' | 'closed' = 'idle';
  #pollCount = 0;
  /** Answers to polls up to this number are ignored, because the node URLs have changed since. */
  #lastObsoletePoll = 0;
  #reportedHits = 0;
  /**
   * The id under which the primary grants leases. A failover or a clock correction changes it, which
   * invalidates all copies. While it is undefined, the next poll registers afresh.
   */
  #basisId: string | undefined;
  #leaseEndsMs = -Infinity;
  /** Checked too, because the monotonic clock stops while the machine is suspended. */
  #leaseEndsWallMs = -Infinity;
  /** Adding this offset to the local monotonic time gives an upper bound for the cluster's time. */
  #timeOffsetMs = 0;
  #usedMs = -Infinity;
  #pauseCount = 0;
  #refusal: string | undefined;
  #isPenalized = false;
  #tracking: Tracking | undefined;
  /** When each limit was last hit. */
  readonly #limitedMs = new Map<string, number>();

  constructor(options: NearCacheOptions) {
    this.#options = options;
    this.#copies = new Copies({
      bytesMax: options.bytesMax,
      onEnd: (key, hits) => this.#readCounts.noteEnd(key, hits),
      onDrop: (keys) => this.#tracking?.end(keys),
      onLimit: (limit) => this.#noteLimit(limit),
    });
  }

  figures(): NearCacheFigures {
    const { count: keyCount, bytes } = this.#copies;
    const hasLease = this.#hasLeaseAt(this.#options.clock.monotonicMs());
    const limits = [...this.#limitedMs.keys()].filter((limit) => this.#isShown(limit));
    const limit = limits.length > 0 ? limits.join('; ') : undefined;
    return { ...this.#counts, keyCount, bytes, hasLease, refusal: this.#refusal, limit };
  }

  /** Returns the rows of all the keys, or undefined if any is a miss. */
  read(keys: readonly string[], needsValues: boolean): readonly Row[] | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    if (!this.#hasLeaseAt(nowMs)) return undefined;
    const rows = [];
    for (const key of keys) {
      const row = this.#copies.get(key);
      if (row === undefined || (needsValues && !row.hasValue) || this.#endsSoon(row, nowMs)) return undefined;
      rows.push(row);
    }
    this.#usedMs = nowMs;
    this.#counts.hits += keys.length;
    return rows;
  }

  /** Call this with the row that a miss has fetched. It is cached if the key is read often, or is tracked. */
  noteRead(key: string, row: Row): void {
    this.#counts.misses += 1;
    if (this.#phase === 'paused' || this.#phase === 'closed') return this.#tracking?.end([key]);
    const nowMs = this.#options.clock.monotonicMs();
    if (!this.#copies.complete(key, row)) {
      if (this.#tracking?.has(key) === true) this.#addTracked(key, row);
      else if (this.#hasLeaseAt(nowMs) && this.#endsSoon(row, nowMs)) return;
      else if (this.#readCounts.note(key, row.item?.position ?? '')) this.#copies.add(key, row);
      else return;
    }
    this.#usedMs = nowMs;
    if (this.#phase === 'idle') void this.#pollWhileUsed();
  }

  serve(tracking: Tracking): void {
    this.#tracking = tracking;
  }

  /** Returns a key's remaining TTL (Infinity for none), or undefined if it has no valid lease. */
  lifetimeMsOf(key: string): number | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    const row = this.#copies.peek(key);
    if (row === undefined || !this.#hasLeaseAt(nowMs)) return undefined;
    return Math.max(0, (row.item?.deadlineMs ?? Infinity) - nowMs - this.#timeOffsetMs);
  }

  versionOf(key: string): Version | undefined {
    return this.#copies.versionOf(key);
  }

  /**
   * Drops a copy of any version but the one just written. The primary may not know of a new copy yet, and
   * then does not invalidate it.
   */
  keepOnly(key: string, version: Version): void {
    if (this.versionOf(key) !== version) this.#copies.giveBack(key);
  }

  /** Marks the cache as in use, so that its lease is renewed. Returns whether the lease is valid. */
  keepLease(): boolean {
    this.#usedMs = this.#options.clock.monotonicMs();
    return this.#hasLeaseAt(this.#usedMs);
  }

  /** Counts a read by a transaction that ran on the primary and wrote nothing. */
  noteReadOnPrimary(key: string): void {
    this.#readCounts.noteWithoutRow(key);
  }

  /** Returns true if the key is cached, or has been read so often that the next read would cache it. */
  wants(key: string): boolean {
    return this.#copies.has(key) || this.#readCounts.isDue(key);
  }

  /** Restarts the key's read count after a write by this gateway. */
  noteWrite(key: string): void {
    this.#readCounts.reset(key);
  }

  /** Clears the cache when the node URLs change. Another cluster's primary would send no invalidations. */
  noteMove(): void {
    this.#lastObsoletePoll = this.#pollCount;
    this.#startOver();
  }

  /**
   * Releases all cache leases, so that writes on the primary need not wait for them to expire. Never rejects.
   */
  async close(): Promise<void> {
    const hasLeasedKeys = this.#basisId !== undefined;
    this.#phase = 'closed';
    this.#startOver();
    if (hasLeasedKeys) await this.#send(false);
  }

  /** If the value is too large, only the metadata is cached, which is enough to receive invalidations. */
  #addTracked(key: string, row: Row): void {
    if (this.#copies.add(key, row)) return;
    const { item } = row;
    const isAdded =
      item !== undefined && this.#copies.add(key, { item: { ...item, value: '' }, hasValue: false });
    if (!isAdded) this.#tracking!.end([key]);
  }

  #hasLeaseAt(nowMs: number): boolean {
    return nowMs < this.#leaseEndsMs && this.#options.clock.wallMs() < this.#leaseEndsWallMs;
  }

  #endsSoon({ item }: Row, nowMs: number): boolean {
    return nowMs + this.#timeOffsetMs >= (item?.deadlineMs ?? Infinity) - DEADLINE_MARGIN_MS;
  }

  #noteLimit(limit: string): void {
    if (!this.#isShown(limit)) this.#options.warn(`the near cache is limited: ${limit}`);
    this.#limitedMs.set(limit, this.#options.clock.monotonicMs());
  }

  #isShown(limit: string): boolean {
    return this.#options.clock.monotonicMs() - (this.#limitedMs.get(limit) ?? -Infinity) < LIMIT_SHOWN_MS;
  }

  async #pollWhileUsed(): Promise<void> {
    const { clock } = this.#options;
    const isUsed = (): boolean => clock.monotonicMs() - this.#usedMs < IDLE_MS;
    this.#phase = 'polling';
    // Registering does not reset this count, or registrations and failed polls could alternate without a
    // pause.
    let failureCount = 0;
    const keepsFailing = (): boolean => failureCount >= FAILURES_BEFORE_PAUSE;
    const owesLease = (): boolean => this.#isPenalized && this.#hasLeaseAt(clock.monotonicMs());
    const needsLease = (): boolean => isUsed() && !keepsFailing() && !owesLease();
    for (let wantsLease = true; this.#phase === 'polling'; wantsLease = needsLease()) {
      const startsOver = this.#basisId === undefined;
      const isAnswered = await this.#poll(wantsLease);
      if (!isAnswered) failureCount += 1;
      else if (!startsOver) failureCount = 0;
      // Pause only after registering again. Until then, the primary may delay writes to the dropped keys.
      if (startsOver && (!isAnswered || keepsFailing())) await this.#pause();
      else if (!wantsLease && !isUsed() && this.#phase === 'polling') this.#phase = 'idle';
    }
  }

  /** Returns false if the poll failed or was refused, or the cache was reset or closed meanwhile. */
  async #poll(wantsLease: boolean): Promise<boolean> {
    const { clock } = this.#options;
    if (!wantsLease) this.#leaseEndsMs = -Infinity;
    const [sentMs, sentWallMs] = [clock.monotonicMs(), clock.wallMs()];
    const answer = await this.#send(wantsLease);
    if (this.#phase === 'closed' || this.#pollCount === this.#lastObsoletePoll) return false;
    if ('refusal' in answer) {
      this.#refusal = answer.refusal;
      this.#startOver();
      return false;
    }
    this.#counts.recalls += this.#copies.apply(answer);
    this.#copies.trim();
    this.#basisId = answer.basisId;
    this.#timeOffsetMs = answer.timeMs - sentMs;
    this.#refusal = undefined;
    this.#isPenalized = answer.isPenalized;
    if (this.#isPenalized) this.#noteLimit(PENALTY);
    if (answer.lent.length > 0) this.#pauseCount = 0;
    if (answer.grantsLease) {
      this.#leaseEndsMs = sentMs + CACHE_LEASE_MS;
      this.#leaseEndsWallMs = sentWallMs + CACHE_LEASE_MS;
    }
    return true;
  }

  #send(wantsLease: boolean): Promise<CacheLeaseAnswer> {
    const { borrowerId, name, send } = this.#options;
    const basisId = this.#basisId;
    // The first poll makes no offers: it may be retried on another node, and both could grant them. Later
    // polls carry a `basisId`, which only its issuer accepts.
    const changes = basisId === undefined ? { offers: [], returns: [] } : this.#copies.takeChanges();
    const hits = this.#counts.hits - this.#reportedHits;
    this.#reportedHits += hits;
    this.#pollCount += 1;
    const poll = { borrowerId, name, number: this.#pollCount, basisId, wantsLease, hits, ...changes };
    return send(poll).catch((error: unknown) => ({ refusal: messageOf(error) }));
  }

  #startOver(): void {
    this.#copies.clear();
    this.#basisId = undefined;
    this.#leaseEndsMs = -Infinity;
  }

  async #pause(): Promise<void> {
    if (this.#phase === 'closed') return;
    this.#phase = 'paused';
    this.#startOver();
    await sleep(this.#options.clock, backoffMs(POLL_BACKOFF, this.#pauseCount));
    this.#pauseCount += 1;
    if (this.#phase === 'paused') this.#phase = 'idle';
  }
}
