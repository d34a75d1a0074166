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
import { idsToClose, shareOf } from './room.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { GroupCommit } from '../../../write/group-commit.ts';
import type { KeyLeases, LockTable, PendingInvalidation } from '../../../write/locks/lock-table.ts';

/** The facts about the cluster that decide whether this node may grant cache leases. */
export interface CacheLeaseTerms {
  /** Returns true while this node is the primary, and is not about to hand over or stop. */
  isPrimary(): boolean;
  /** Returns true if every node that could take over would wait for the leases to end before it writes. */
  isOutwaited(): boolean;
  /** Returns true if this node is sure that no other has taken over. */
  isInStep(): boolean;
  /** Returns the highest LSN that all nodes in step have applied. */
  minAppliedLsn(): number;
  /** Returns true if a mark on disk says that this node may have granted leases before its restart. */
  hasMark(): boolean;
  /** Returns true if the mark is on disk, as a lease requires. Otherwise begins to write it. */
  ensureMark(): boolean;
}

export interface CacheLeaseGranterOptions {
  readonly clock: Clock;
  readonly groupCommit: Pick<GroupCommit, 'whenFlushed'>;
  readonly locks: Pick<LockTable, 'setLeases' | 'review' | 'isLocked'>;
  readonly engine: Pick<Engine, 'table' | 'history' | 'timeOfDay' | 'prefetchFromDisk'>;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'nearCacheHits'>;
  readonly terms: CacheLeaseTerms;
  /** The primary's memory budget for tracking cached keys, shared by all gateways. */
  readonly roomBytes?: number;
}

/** The extra 1 % allows for clock drift. */
export const HONOURED_LEASE_MS = 1.01 * CACHE_LEASE_MS;
/** A poll without news is answered after this time, which renews the lease before it ends. */
const POLL_MS = CACHE_LEASE_MS / 3;
/** The keys of a gateway that has not polled for this long are forgotten. */
const IDLE_MS_MAX = 600_000;
const GATEWAYS_MAX = 256;
/** Enough to track twelve gateways with 50,000 keys each, at 120 bytes for a name. */
const ROOM_BYTES = 128 * MIB;
const LEASES_REVOKED = { refusal: 'the loans are void' };
const EARLIER_GATEWAYS = 'the gateways from before the restart';
const WARNINGS: Readonly<Record<Offence, string>> = {
  'lease-ran-out': 'a write has waited for a gateway until its lease ended',
  slow: 'writes have waited for a gateway again and again, so it gets no lease for a while',
};

export class CacheLeaseGranter implements KeyLeases {
  readonly #options: CacheLeaseGranterOptions;
  readonly #accounts = new Map<string, Account>();
  /** Fires on each poll, which confirms the earlier invalidations. */
  readonly #polls = new Broadcast();
  /** A restart forgets the leased keys, so every key counts as leased until this time. */
  #presumedUntilMs: number | undefined;

  constructor(options: CacheLeaseGranterOptions) {
    const { clock, terms } = options;
    this.#options = options;
    if (terms.hasMark()) {
      this.#presumedUntilMs = clock.monotonicMs() + HONOURED_LEASE_MS;
      options.locks.setLeases(this);
    }
  }

  get hasLeasedKeys(): boolean {
    return this.#accounts.size > 0 || this.#presumedUntilMs !== undefined;
  }

  /**
   * Answers a gateway's long poll, once there are newly leased keys, invalidations or a lease to renew.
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
    // Take the confirmations first. A primary that is stepping down rejects the poll, but waits for them.
    let offence;
    if (known !== undefined && (startsOver || continues)) {
      offence = known.notePoll(poll);
      if (offence !== undefined) logger.warn(WARNINGS[offence], { gateway: known.name });
      this.#options.locks.review();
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
    // Don't hold the poll of a gateway that has just lost its lease, because writes wait until it knows. Nor
    // of one that is shrinking its cache, and probably has more keys to return.
    const isUrgent =
      offence === 'slow' || (poll.returns.length === POLL_KEYS_MAX && poll.offers.length === 0);
    return await this.#answer(account, poll, isUrgent);
  }

  /** Tells all gateways to empty their caches. Writes still wait for the confirmations. */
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
    this.#options.locks.review();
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

  /** At `GATEWAYS_MAX`, it replaces the account of a gateway without a lease, or returns undefined. */
  #open(poll: CacheLeasePoll): Account | undefined {
    if (this.#accounts.size >= GATEWAYS_MAX) {
      const [idleId] = [...this.#accounts].find(([, account]) => !account.hasLease) ?? [];
      if (idleId === undefined) return undefined;
      this.#accounts.delete(idleId);
    }
    const account = new Account(poll.name, this.#options.clock);
    account.notePoll(poll);
    this.#accounts.set(poll.borrowerId, account);
    this.#options.locks.setLeases(this);
    return account;
  }

  /**
   * Decides which of the offered values the gateway may cache. Queued writes have passed the lock table, and
   * won't invalidate them. So the decision waits until those writes are visible.
   */
  #takeOffers(account: Account, offers: readonly Offer[]): void {
    if (offers.length === 0) return;
    const { engine, groupCommit, logger } = this.#options;
    for (const offer of offers) account.addOffer(offer);
    this.#options.locks.review();
    const decide = (): void => {
      const shareBytes = this.#makeRoomFor(account);
      if (account.bytes > shareBytes && !account.wasFull) {
        account.wasFull = true;
        logger.warn("a gateway's near cache has filled its share of the memory", { gateway: account.name });
      }
      // `account.bytes` includes all offers at first, and shrinks with each rejected one.
      for (const offer of offers) {
        account.decide(offer, account.bytes <= shareBytes && this.#isCurrent(offer));
      }
    };
    const prefetching = engine.prefetchFromDisk(offers.map(({ key }) => key)) ?? Promise.resolve();
    void prefetching.catch(() => {}).then(() => groupCommit.whenFlushed(decide));
  }

  /** Returns this gateway's share of the memory budget, after forgetting idle gateways if it is exceeded. */
  #makeRoomFor(account: Account): number {
    const { roomBytes = ROOM_BYTES } = this.#options;
    for (const id of idsToClose(this.#accounts, roomBytes)) this.#accounts.delete(id);
    return shareOf(account, [...this.#accounts.values()], roomBytes);
  }

  /** Returns true if the offered value is the key's latest, and all nodes in step have applied it. */
  #isCurrent({ key, position, deadlineMs }: Offer): boolean {
    const { table, history, timeOfDay } = this.#options.engine;
    // A transaction invalidates its keys when it locks them, and not again at its commit.
    if (this.#options.locks.isLocked(key)) return false;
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

  invalidate(keys: readonly string[]): PendingInvalidation | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= (this.#presumedUntilMs ?? Infinity)) this.#presumedUntilMs = undefined;
    let longest: PendingInvalidation | undefined;
    if (this.#presumedUntilMs !== undefined && keys.length > 0) {
      longest = { cacheName: EARLIER_GATEWAYS, untilMs: this.#presumedUntilMs };
    }
    for (const [id, account] of this.#accounts) {
      if (nowMs - account.polledMs > IDLE_MS_MAX) this.#accounts.delete(id);
      for (const key of keys) {
        const untilMs = account.invalidate(key) ?? -Infinity;
        if (untilMs > (longest?.untilMs ?? -Infinity)) longest = { cacheName: account.name, untilMs };
      }
    }
    return longest;
  }
}
