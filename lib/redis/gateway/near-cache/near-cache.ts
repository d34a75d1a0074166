/**
 * The near cache serves reads of frequently read keys from the gateway's memory.
 *
 * The gateway holds a cache lease on each cached key: the primary invalidates the cached value before it
 * writes the key. The gateway long-polls the primary to request leases, renew them and receive invalidations.
 * So a cached value is never stale while the lease is valid. See lib/redis/primary/cache-leases/README.md.
 */
import { messageOf } from '../../../base/errors.ts';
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
  /** Sends the primary a long poll, which requests and renews cache leases and returns invalidations. */
  readonly send: (poll: CacheLeasePoll) => Promise<CacheLeaseAnswer>;
  readonly bytesMax: () => number;
  readonly warn: (message: string) => void;
}

/** The near cache's interface to CLIENT TRACKING: the keys that Redis clients are reading or have cached. */
export interface Tracking {
  has(key: string): boolean;
  /**
   * Ends the tracking of these keys, which invalidates them in the Redis clients' caches. Called when the
   * gateway has no cache lease on the keys any more, so the primary would not report their next change.
   */
  end(keys: Iterable<string>): void;
}

export interface NearCacheFigures {
  /** The number of key reads that were served from the near cache. */
  readonly hits: number;
  /** The number of key reads that had to go to a node. */
  readonly misses: number;
  readonly recalls: number;
  readonly keyCount: number;
  readonly bytes: number;
  readonly hasLease: boolean;
  /** The reason why the last request for cache leases failed, or undefined if it succeeded. */
  readonly refusal: string | undefined;
  /** A description of the limits that the near cache has hit recently, if any. */
  readonly limit: string | undefined;
}

/**
 * The cache stops serving a key this long before its TTL ends. The primary sends no invalidation on expiry,
 * so the gateway must itself avoid serving an expired key.
 */
const DEADLINE_MARGIN_MS = 2_000;
/**
 * To keep its cache valid, the gateway constantly asks the primary for invalidations. If the cache is unused
 * for this long, the gateway stops asking, and no longer serves the cached values.
 */
const IDLE_MS = 10_000;
/** The bounds of the exponential back-off after failed requests for cache leases. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 5_000;
const FAILURES_BEFORE_PAUSE = 2;
/**
 * When something restricts caching, such as a full cache, the gateway's statistics show the reason. They keep
 * showing it for this long after it last occurred.
 */
const LIMIT_SHOWN_MS = 60_000;
const PENALTY = 'the primary withholds its lease, because writes have waited for this gateway';

export class NearCache {
  readonly #options: NearCacheOptions;
  readonly #copies: Copies;
  readonly #readCounts = new ReadCounts();
  readonly #counts = { hits: 0, misses: 0, recalls: 0 };
  #phase: 'idle' | 'polling' | 'paused' | 'closed' = 'idle';
  #pollCount = 0;
  /**
   * The gateway fetches cache invalidations from the primary with numbered requests (polls). It ignores the
   * responses to polls up to this number. They were sent before the configured node URLs changed, so they may
   * have gone to a different cluster.
   */
  #lastObsoletePoll = 0;
  #reportedHits = 0;
  /**
   * The id that the primary sent with its permission to cache keys. The primary changes the id after a
   * failover or a clock correction, which invalidates all cached keys. Undefined while the gateway has no
   * such permission. Its next request for invalidations then registers it with the primary afresh.
   */
  #basisId: string | undefined;
  #leaseEndsMs = -Infinity;
  /**
   * The lease's expiry by the wall clock. It is checked too, because the monotonic clock stops while the
   * machine is suspended.
   */
  #leaseEndsWallMs = -Infinity;
  /** Adding this offset to the local monotonic time gives an upper bound for the cluster's time. */
  #timeOffsetMs = 0;
  #usedMs = -Infinity;
  #pauseMs = PAUSE_MS_MIN;
  #refusal: string | undefined;
  #isPenalized = false;
  #tracking: Tracking | undefined;
  /** The time at which each cache limit was last hit, by the limit's description. */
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

  /** Returns the current rows of all given keys from the cache, or undefined if any key is a cache miss. */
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

  /**
   * Call this after a cache miss, with the row that was read from a node. The gateway caches the row if the
   * key is read often, or is tracked with CLIENT TRACKING. It then asks the primary to report the key's next
   * write.
   */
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

  /**
   * Returns a cached key's remaining TTL, or Infinity if it has none. Returns undefined if the key is not
   * cached, or if the primary's permission to use the cache (the lease) has expired.
   */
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
   * Drops the key from the cache, unless the cache holds `version`, which a client has just written.
   *
   * The primary normally invalidates the old version during the write. But if the gateway cached the key only
   * a moment ago, the primary may not know of that copy yet.
   */
  keepOnly(key: string, version: Version): void {
    if (this.versionOf(key) !== version) this.#copies.giveBack(key);
  }

  /**
   * Marks the cache as in use, so that the gateway keeps renewing its lease. Returns whether the lease is
   * valid.
   */
  keepLease(): boolean {
    this.#usedMs = this.#options.clock.monotonicMs();
    return this.#hasLeaseAt(this.#usedMs);
  }

  /**
   * The gateway caches a key once it has been read often enough. This method adds one to the key's read
   * count. Call it when the primary has run a transaction on the key that wrote nothing, such as an EVAL that
   * only calls GET. The cache does not see such reads itself.
   */
  noteReadOnPrimary(key: string): void {
    this.#readCounts.noteWithoutRow(key);
  }

  /** Returns true if the key is cached, or has been read so often that the next read would cache it. */
  wants(key: string): boolean {
    return this.#copies.has(key) || this.#readCounts.isDue(key);
  }

  /**
   * Call this when this gateway has written the key. A key is cached only after enough reads without a write
   * in between, so this restarts the count of its reads.
   */
  noteWrite(key: string): void {
    this.#readCounts.reset(key);
  }

  /**
   * Clears the cache. Call this when the gateway is configured with different node URLs. They may belong to
   * another cluster, whose primary does not know what this gateway has cached, and would send no
   * invalidations.
   */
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

  /**
   * Caches a key for CLIENT TRACKING. If the value is too large, only the metadata is cached, which is enough
   * to receive the primary's invalidations.
   */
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
    // The gateway backs off if its requests for cache invalidations (polls) keep failing. After each failure,
    // it registers with the primary again. A successful registration does not reset this count. Otherwise
    // registrations and failed polls could alternate forever without a pause.
    let failureCount = 0;
    const keepsFailing = (): boolean => failureCount >= FAILURES_BEFORE_PAUSE;
    const owesLease = (): boolean => this.#isPenalized && this.#hasLeaseAt(clock.monotonicMs());
    const needsLease = (): boolean => isUsed() && !keepsFailing() && !owesLease();
    for (let wantsLease = true; this.#phase === 'polling'; wantsLease = needsLease()) {
      const startsOver = this.#basisId === undefined;
      const isAnswered = await this.#poll(wantsLease);
      if (!isAnswered) failureCount += 1;
      else if (!startsOver) failureCount = 0;
      // When a request for invalidations fails, the gateway empties its cache and registers with the primary
      // again. Don't pause before that: until then, the primary may delay writes to the keys that were
      // cached. Pause only afterwards, if the registration has failed too or the requests keep failing.
      if (startsOver && (!isAnswered || keepsFailing())) await this.#pause();
      else if (!wantsLease && !isUsed() && this.#phase === 'polling') this.#phase = 'idle';
    }
  }

  /**
   * Asks the primary which keys this gateway may cache and which it must drop, and updates the cache. Returns
   * false if the request was refused or failed, or if the cache was reset or closed in the meantime.
   */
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
    this.#isPenalized = answer.isPenalized === true;
    if (this.#isPenalized) this.#noteLimit(PENALTY);
    if (answer.lent.length > 0) this.#pauseMs = PAUSE_MS_MIN;
    if (answer.grantsLease) {
      this.#leaseEndsMs = sentMs + CACHE_LEASE_MS;
      this.#leaseEndsWallMs = sentWallMs + CACHE_LEASE_MS;
    }
    return true;
  }

  #send(wantsLease: boolean): Promise<CacheLeaseAnswer> {
    const { borrowerId, name, send } = this.#options;
    const basisId = this.#basisId;
    // Don't ask for permission to cache keys in the first request. The client library may retry that request
    // on another node, and both nodes could then grant the same keys. Later requests are safe: they carry an
    // id from an earlier response (`basisId`), and only the node that issued the id accepts them.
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
    await sleep(this.#options.clock, this.#pauseMs);
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    if (this.#phase === 'paused') this.#phase = 'idle';
  }
}
