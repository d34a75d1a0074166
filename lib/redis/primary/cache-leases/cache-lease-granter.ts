/**
 * Grants cache leases on the primary. While its lease lasts, a Redis gateway serves reads of the leased keys
 * from its own memory, and the primary invalidates a leased key before writing it. See README.md in this
 * folder.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { expectedError } from '../../../base/errors.ts';
import { MIB } from '../../../base/limits.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import {
  type CacheLeaseAnswer,
  type CacheLeasePoll,
  CACHE_LEASE_MS,
  type Offer,
  POLL_KEYS_MAX,
} from '../../protocol/cache-lease-document.ts';
import { formatPosition } from '../../../protocol/position.ts';
import type { Engine } from '../../../storage/engine.ts';
import { Account, type Offence } from './account.ts';
import {
  type PendingInvalidation,
  InvalidationGate,
  type InvalidationGateOptions,
} from '../../../write/locks/lock-table.ts';
import { idsToClose, shareOf } from './room.ts';

/** The facts about the cluster that decide whether this node may grant cache leases. */
export interface CacheLeaseTerms {
  /** Returns true while this node is the primary, and is not about to hand over or stop. */
  isPrimary(): boolean;
  /**
   * Returns true if a failover can't make the gateways' caches stale. This node allows gateways to cache keys
   * for a limited time (a lease). A failover is safe if every node that could take over would wait for those
   * leases to expire before it writes. Always true in a cluster of one node.
   */
  isOutwaited(): boolean;
  /**
   * Returns true if this node is sure that no other node has taken over as primary. Otherwise there may be
   * newer writes that this node does not know of.
   */
  isInStep(): boolean;
  /** Returns the highest LSN that all in-sync nodes have applied. */
  minAppliedLsn(): number;
  /**
   * Returns true if a flag on disk says that this node may have allowed gateways to cache keys. After a
   * restart, the node no longer knows which keys, so it must wait for those permissions (leases) to expire.
   */
  hasMark(): boolean;
  /**
   * Before this node grants a cache lease, it must store a flag on disk. After a restart, the flag tells it
   * to wait for its earlier leases to expire. Returns true if the flag is stored. Otherwise starts to write
   * it, and returns false.
   */
  ensureMark(): boolean;
}

export interface CacheLeaseGranterOptions extends Pick<
  InvalidationGateOptions,
  'clock' | 'groupCommit' | 'queueBytesMax'
> {
  readonly engine: Pick<Engine, 'table' | 'history' | 'timeOfDay' | 'prefetchFromDisk'>;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'nearCacheHits' | 'recallWaits'>;
  readonly terms: CacheLeaseTerms;
  /** The primary's memory budget for tracking cached keys, shared by all gateways. */
  readonly roomBytes?: number;
}

/**
 * The primary honours a lease 1 % longer than the gateway uses it, in case their clocks run at different
 * rates.
 */
export const HONOURED_LEASE_MS = 1.01 * CACHE_LEASE_MS;
/**
 * The primary responds to a gateway's long poll after this time even if it has nothing to report, so that the
 * lease is renewed before it expires.
 */
const POLL_MS = CACHE_LEASE_MS / 3;
/**
 * A gateway that caches keys regularly asks the primary for invalidations. If it has not asked for this long,
 * the primary forgets which keys it caches.
 */
const IDLE_MS_MAX = 600_000;
const GATEWAYS_MAX = 256;
/**
 * By default, the primary may use this much memory to track which keys the gateways have cached. That is
 * enough for twelve gateways with 50,000 keys each, if a key's name has 120 bytes.
 */
const ROOM_BYTES = 128 * MIB;
const LEASES_REVOKED = { refusal: 'the loans are void' };
const EARLIER_GATEWAYS = 'the gateways from before the restart';
const WARNINGS: Readonly<Record<Offence, string>> = {
  'lease-ran-out': 'a write has waited for a gateway until its lease ended',
  slow: 'writes have waited for a gateway again and again, so it gets no lease for a while',
};

export class CacheLeaseGranter {
  readonly gate: InvalidationGate;
  readonly #options: CacheLeaseGranterOptions;
  readonly #accounts = new Map<string, Account>();
  /**
   * Fires when a gateway asks for its next invalidations. That request also confirms the earlier ones, so it
   * wakes `endLeases`, which waits for all gateways to drop their cached keys.
   */
  readonly #polls = new Broadcast();
  /**
   * After a restart, the primary no longer knows which keys it has allowed gateways to cache. So it assumes
   * that every key is cached until this time, when all permissions from before the restart have expired.
   */
  #presumedUntilMs: number | undefined;

  constructor(options: CacheLeaseGranterOptions) {
    const { clock, terms } = options;
    this.#options = options;
    if (terms.hasMark()) this.#presumedUntilMs = clock.monotonicMs() + HONOURED_LEASE_MS;
    this.gate = new InvalidationGate({
      ...options,
      hasLeasedKeys: () => this.hasLeasedKeys,
      invalidate: (keys) => this.#invalidate(keys),
    });
  }

  /** False if no gateway can have a cached key, so that writes need no invalidation. */
  get hasLeasedKeys(): boolean {
    return this.#accounts.size > 0 || this.#presumedUntilMs !== undefined;
  }

  /**
   * Handles the long poll with which a gateway keeps its cache valid. The primary responds as soon as:
   * - it allows the gateway to cache more keys,
   * - it needs the gateway to drop cached keys, or
   * - it has to renew the gateway's lease (the time-limited permission to serve cached values).
   * @throws ShiplogError `not-primary`.
   */
  async poll(poll: CacheLeasePoll): Promise<CacheLeaseAnswer> {
    const { terms, logger, metrics } = this.#options;
    const known = this.#accounts.get(poll.borrowerId);
    if (known !== undefined && poll.number <= known.lastNumber) {
      return { refusal: 'a later poll has arrived' };
    }
    const startsOver = poll.basisId === undefined;
    const continues = !startsOver && known?.basisId === poll.basisId && poll.number === known.lastNumber + 1;
    // In its poll, the gateway confirms which keys it has dropped from its cache. Process that before the
    // checks below, which may reject the poll. A primary that is stepping down or stopping rejects polls, but
    // still waits for these confirmations.
    let offence;
    if (known !== undefined && (startsOver || continues)) {
      offence = known.notePoll(poll);
      if (offence !== undefined) logger.warn(WARNINGS[offence], { gateway: known.name });
      this.gate.review();
      this.#polls.fire();
    }
    if (!terms.isPrimary()) throw expectedError('not-primary', 'only the primary grants cache leases');
    if (!terms.isOutwaited()) return { refusal: 'the cluster has several nodes, and no automatic failover' };
    const basisId = this.#basisId;
    if (!startsOver && !(continues && poll.basisId === basisId)) return LEASES_REVOKED;
    const account = known ?? this.#open(poll);
    if (account === undefined) return { refusal: `the primary has ${GATEWAYS_MAX} borrowers already` };
    account.basisId = basisId;
    metrics.nearCacheHits.increment(poll.hits);
    this.#takeOffers(account, poll.offers);
    // The primary normally keeps the gateway's request open until it has something to report, such as an
    // invalidated key (long polling). Answer at once in two cases:
    // - The gateway has just been barred from caching, because it confirms invalidations too slowly. Writes
    //   keep waiting for it until it learns that.
    // - The gateway is shrinking its cache: the request lists as many evicted keys as fit, and no new keys.
    //   The gateway probably has more evicted keys to report in its next request.
    const isUrgent =
      offence === 'slow' || (poll.returns.length === POLL_KEYS_MAX && poll.offers.length === 0);
    return await this.#answer(account, poll, isUrgent);
  }

  /**
   * Tells all gateways to empty their caches, and returns without waiting for them. A write of a cached key
   * must therefore still wait until the gateway confirms that it has dropped the key, or until the gateway's
   * permission to cache (its lease) expires.
   */
  revokeAll(): void {
    for (const account of this.#accounts.values()) {
      account.basisId = undefined;
      account.wake();
    }
  }

  /**
   * Revokes all cache leases. Resolves when no gateway can serve cached values, and no write waits for an
   * invalidation. The node must already have stopped granting leases.
   */
  async endLeases(): Promise<void> {
    const { clock } = this.#options;
    this.revokeAll();
    for (let leftMs = this.#leftMs; leftMs > 0; leftMs = this.#leftMs) {
      const timer = clock.setTimer(Math.ceil(leftMs), () => this.#polls.fire());
      await this.#polls.next();
      timer.cancel();
    }
    this.gate.review();
  }

  get #basisId(): string {
    const { history, timeOfDay } = this.#options.engine;
    return `${history.current!.id}/${timeOfDay.corrections.at(-1)?.number ?? 0}`;
  }

  /** How much longer any gateway may still serve cached values. */
  get #leftMs(): number {
    const using = [...this.#accounts.values()].filter((account) => account.mayUseCopies);
    const endMs = Math.max(this.#presumedUntilMs ?? -Infinity, ...using.map((each) => each.leaseEndsMs));
    return endMs - this.#options.clock.monotonicMs();
  }

  /**
   * Registers a gateway that wants to cache keys. If `GATEWAYS_MAX` are already registered, it replaces one
   * that currently has no permission to use its cache (no lease). Returns undefined if they all have a lease.
   */
  #open(poll: CacheLeasePoll): Account | undefined {
    if (this.#accounts.size >= GATEWAYS_MAX) {
      const [idleId] = [...this.#accounts].find(([, account]) => !account.hasLease) ?? [];
      if (idleId === undefined) return undefined;
      this.#accounts.delete(idleId);
    }
    const account = new Account(poll.name, this.#options.clock);
    account.notePoll(poll);
    this.#accounts.set(poll.borrowerId, account);
    return account;
  }

  /**
   * Handles a gateway's request to cache values that it has read.
   *
   * A write invalidates caches before it enters the commit queue, so a write that is already queued would not
   * invalidate these values. The primary therefore waits until the queued writes are visible to reads. Then
   * it lets the gateway cache only the values that are still current.
   */
  #takeOffers(account: Account, offers: readonly Offer[]): void {
    if (offers.length === 0) return;
    const { engine, groupCommit, logger } = this.#options;
    for (const offer of offers) account.addOffer(offer);
    this.gate.review();
    const decide = (): void => {
      const shareBytes = this.#makeRoomFor(account);
      if (account.bytes > shareBytes && !account.wasFull) {
        account.wasFull = true;
        logger.warn("a gateway's near cache has filled its share of the memory", { gateway: account.name });
      }
      // Reject keys while tracking them would take more of the primary's memory than this gateway may use
      // (`shareBytes`). At first, `account.bytes` includes all the keys that the gateway has asked to cache.
      // It shrinks with each rejected key, until the remaining keys fit.
      for (const offer of offers) {
        account.decide(offer, account.bytes <= shareBytes && this.#isCurrent(offer));
      }
    };
    const prefetching = engine.prefetchFromDisk(offers.map(({ key }) => key)) ?? Promise.resolve();
    void prefetching.catch(() => {}).then(() => groupCommit.whenFlushed(decide));
  }

  /**
   * Returns how many bytes the primary may use to track the keys that this gateway caches. All gateways share
   * one memory budget. If it is exceeded, first frees memory by forgetting gateways that no longer poll for
   * invalidations.
   */
  #makeRoomFor(account: Account): number {
    const { roomBytes = ROOM_BYTES } = this.#options;
    for (const id of idsToClose(this.#accounts, roomBytes)) this.#accounts.delete(id);
    return shareOf(account, [...this.#accounts.values()], roomBytes);
  }

  /**
   * Returns true if the value that a gateway asks to cache is still the key's latest version, and all in-sync
   * nodes have applied that version.
   */
  #isCurrent({ key, position, deadlineMs }: Offer): boolean {
    const { table, history, timeOfDay } = this.#options.engine;
    // Don't let a gateway cache a key that a transaction has locked. The primary has already invalidated the
    // key's cached copies when it took the lock, and won't do so again at the commit. A gateway that cached
    // the key now would go on serving the old value.
    if (this.gate.isLocked(key)) return false;
    try {
      const row = table.get(key);
      const isUnchanged =
        position === (row === undefined ? null : formatPosition(history.positionOf(row.lsn)));
      const isEverywhere = (row?.lsn ?? table.lastLsnOf(key)) <= this.#options.terms.minAppliedLsn();
      return isUnchanged && isEverywhere && deadlineMs === timeOfDay.shownDeadline(row?.expiresAtMs ?? null);
    } catch {
      // The table is closed or damaged. Just don't let the key be cached: ordinary reads and writes report
      // the error.
      return false;
    }
  }

  async #answer(
    account: Account,
    { borrowerId, number, wantsLease }: CacheLeasePoll,
    isUrgent: boolean,
  ): Promise<CacheLeaseAnswer> {
    const { engine, terms } = this.#options;
    const mayGrant = (): boolean =>
      wantsLease && terms.isOutwaited() && terms.isInStep() && !account.isPenalized && terms.ensureMark();
    if (wantsLease && !isUrgent && (account.hasLease || !mayGrant())) await account.untilNews(POLL_MS);
    const shareBytes = this.#makeRoomFor(account);
    const basisId = this.#basisId;
    const isLatest = this.#accounts.get(borrowerId) === account && account.lastNumber === number;
    if (!isLatest || account.basisId !== basisId) return LEASES_REVOKED;
    const grantsLease = mayGrant();
    if (grantsLease) account.leaseEndsMs = account.polledMs + HONOURED_LEASE_MS;
    const timeMs = engine.timeOfDay.shownDeadline(engine.table.nowMs())!;
    return {
      basisId,
      ...account.takeNews(),
      grantsLease,
      timeMs,
      shareBytes,
      isPenalized: account.isPenalized,
    };
  }

  #invalidate(keys: readonly string[]): PendingInvalidation | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= (this.#presumedUntilMs ?? Infinity)) this.#presumedUntilMs = undefined;
    let longest: PendingInvalidation | undefined;
    if (this.#presumedUntilMs !== undefined && keys.length > 0) {
      longest = { gatewayName: EARLIER_GATEWAYS, untilMs: this.#presumedUntilMs };
    }
    for (const [id, account] of this.#accounts) {
      if (nowMs - account.polledMs > IDLE_MS_MAX) this.#accounts.delete(id);
      for (const key of keys) {
        const untilMs = account.invalidate(key) ?? -Infinity;
        if (untilMs > (longest?.untilMs ?? -Infinity)) longest = { gatewayName: account.name, untilMs };
      }
    }
    return longest;
  }
}
