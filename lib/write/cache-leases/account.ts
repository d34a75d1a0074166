/**
 * The primary's state for one caching gateway: the keys that the gateway caches, its lease, and the grants
 * and invalidations to send in the next poll response.
 */
import type { Clock } from '../../env/time/clock.ts';
import {
  type CacheLeaseUpdate,
  type CacheLeasePoll,
  type Offer,
  leasedKeyBytesOf,
} from '../../protocol/cache-lease-document.ts';

/**
 * A gateway that has delayed writes by confirming invalidations too slowly gets no cache lease for this long.
 */
const PENALTY_MS = 10_000;
/**
 * A write may wait this long for a gateway to confirm a cache invalidation, at no cost to the gateway. The
 * primary adds up any further delay, and at `DEBT_MS_MAX` it stops the gateway from caching for a while.
 */
const FREE_WAIT_MS = 50;
const DEBT_MS_MAX = 250;
/**
 * The primary adds up how long each gateway's cache delays writes, in order to penalize slow gateways. One
 * write adds at most this much, because the primary itself may have stalled.
 */
const CHARGE_MS_MAX = 150;
/**
 * The primary adds up how long each gateway's cache delays writes, and subtracts this much for each cache
 * hit. It is about the time that the hit saves a node.
 */
const REPAID_MS_PER_HIT = 0.01;
/**
 * Old delays are gradually forgiven: the total time for which a gateway has delayed writes shrinks by this
 * share of the elapsed time (10 ms per second). It does not shrink while the gateway is barred from caching.
 */
const REPAID_TIME_SHARE = 0.01;
/** A gateway that has not polled for this long, which is longer than a lease, is idle or dead. */
const SILENT_MS = 2_000;

/**
 * Why a gateway is denied a cache lease: a write waited until its lease expired, or it delayed writes
 * repeatedly.
 */
export type Offence = 'lease-ran-out' | 'slow';

export class Account {
  readonly name: string;
  /**
   * The generation of the gateway's cache. A new epoch, or a clock correction that moves expiry times, begins
   * a new generation and so invalidates all cached keys. Undefined after the primary has revoked all keys,
   * until the gateway starts over with an empty cache.
   */
  basisId: string | undefined;
  lastNumber = 0;
  polledMs = 0;
  leaseEndsMs = -Infinity;
  /** The memory that the primary uses to track this gateway's requested and leased keys. */
  bytes = 0;
  /**
   * True once the primary has logged the warning that this gateway has used up its share of the memory for
   * tracking cached keys.
   */
  wasFull = false;
  readonly #clock: Clock;
  /** The keys that the gateway has asked to cache, and for which it has had no response yet. */
  readonly #offers = new Map<string, Offer>();
  /**
   * The keys that the primary has agreed to let the gateway cache, but has not told the gateway about yet.
   */
  readonly #accepted = new Set<string>();
  /**
   * Maps each key that the gateway may have cached to the time until which it may serve the cached value.
   * That is Infinity while the value is current. An invalidation lowers it to the end of the gateway's
   * current lease. A renewal of the lease does not extend it, because the gateway gets the invalidation with
   * the renewal.
   */
  readonly #leasedKeys = new Map<string, number>();
  readonly #unsentInvalidations = new Set<string>();
  #sentInvalidations: readonly string[] = [];
  /**
   * While a write waits for this gateway to confirm an invalidation: when the wait began, and when it times
   * out.
   */
  #awaitedSinceMs = Infinity;
  #awaitedUntilMs = Infinity;
  /**
   * How long writes have recently waited for this gateway to confirm invalidations, minus a credit for its
   * cache hits. At `DEBT_MS_MAX`, the gateway is barred from caching for a while.
   */
  #debtMs = 0;
  #penaltyEndsMs = -Infinity;
  #wake: (() => void) | undefined;

  constructor(name: string, clock: Clock) {
    this.name = name;
    this.#clock = clock;
  }

  get hasLease(): boolean {
    return this.#clock.monotonicMs() < this.leaseEndsMs;
  }

  get mayUseCopies(): boolean {
    return this.#leasedKeys.size > 0 && this.hasLease;
  }

  get isPenalized(): boolean {
    return this.#clock.monotonicMs() < this.#penaltyEndsMs;
  }

  get isSilent(): boolean {
    return this.#clock.monotonicMs() - this.polledMs > SILENT_MS;
  }

  /**
   * Processes a gateway's poll. By polling, the gateway confirms the invalidations in the previous response,
   * and reports the keys that it has evicted. If it has confirmed too slowly, it is barred from caching for a
   * while, and this method returns the reason.
   */
  notePoll({ number, basisId, wantsLease, returns, hits }: CacheLeasePoll): Offence | undefined {
    const offence = this.#settleWait(hits);
    this.lastNumber = number;
    this.polledMs = this.#clock.monotonicMs();
    if (offence !== undefined) this.#penaltyEndsMs = this.polledMs + PENALTY_MS;
    this.#awaitedSinceMs = Infinity;
    this.#awaitedUntilMs = Infinity;
    const startsOver = basisId === undefined;
    if (startsOver || !wantsLease) this.leaseEndsMs = -Infinity;
    const dropped = startsOver
      ? [...this.#leasedKeys.keys(), ...this.#offers.keys(), ...this.#unsentInvalidations]
      : [...this.#sentInvalidations, ...returns];
    for (const key of dropped) this.#forget(key);
    this.#sentInvalidations = [];
    this.wake();
    return offence;
  }

  /**
   * Registers the gateway's request to cache a key. If the key is written before the primary responds, the
   * request is cancelled, because the gateway's value is then stale.
   */
  addOffer(offer: Offer): void {
    this.#forget(offer.key);
    this.#offers.set(offer.key, offer);
    this.bytes += leasedKeyBytesOf(offer.key);
  }

  /**
   * Grants or rejects a request to cache a key, unless a write of the key has already cancelled the request.
   */
  decide(offer: Offer, isAccepted: boolean): void {
    if (this.#offers.get(offer.key) !== offer) return;
    if (isAccepted) this.#accepted.add(offer.key);
    else this.invalidate(offer.key);
    this.wake();
  }

  /**
   * Invalidates a key in the gateway's cache. Returns the time until which the gateway may still serve the
   * old value, or undefined if a write need not wait for this gateway.
   */
  invalidate(key: string): number | undefined {
    const uselessMs = this.#leasedKeys.get(key);
    if (uselessMs === undefined) {
      if (!this.#offers.has(key)) return undefined;
      this.#forget(key);
      this.#addInvalidation(key);
      return undefined;
    }
    const untilMs = Math.min(uselessMs, this.leaseEndsMs);
    if (uselessMs === Infinity) {
      this.#leasedKeys.set(key, untilMs);
      this.#addInvalidation(key);
    }
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= untilMs) return undefined;
    this.#awaitedSinceMs = Math.min(this.#awaitedSinceMs, nowMs);
    this.#awaitedUntilMs = Math.min(this.#awaitedUntilMs, untilMs);
    return untilMs;
  }

  /**
   * Holds the gateway's long poll open for up to `waitMs`, until the primary has something to send:
   * permission to cache a key, or an invalidation.
   */
  untilNews(waitMs: number): Promise<void> {
    if (this.#unsentInvalidations.size + this.#accepted.size > 0) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(waitMs, () => this.wake());
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** Wakes the gateway's long poll, if it is waiting in `untilNews`. */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /**
   * Returns the unsent grants and invalidations, and marks them as sent. The granted keys now count as
   * cached.
   */
  takeNews(): Pick<CacheLeaseUpdate, 'lent' | 'recalls'> {
    const lent = [...this.#accepted];
    for (const key of lent) {
      this.#offers.delete(key);
      this.#leasedKeys.set(key, Infinity);
    }
    this.#accepted.clear();
    this.#sentInvalidations = [...this.#unsentInvalidations];
    this.#unsentInvalidations.clear();
    return { lent, recalls: this.#sentInvalidations };
  }

  /**
   * Weighs how long the gateway has delayed writes since its previous poll against its cache hits. If the
   * gateway should be denied a lease for a while, returns the reason.
   */
  #settleWait(hits: number): Offence | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#awaitedUntilMs) return 'lease-ran-out';
    if (this.isPenalized) return undefined;
    const repaidMs = REPAID_MS_PER_HIT * hits + REPAID_TIME_SHARE * (nowMs - this.polledMs);
    const chargeMs = Math.min(Math.max(0, nowMs - this.#awaitedSinceMs - FREE_WAIT_MS), CHARGE_MS_MAX);
    this.#debtMs = Math.min(Math.max(0, this.#debtMs - repaidMs) + chargeMs, DEBT_MS_MAX);
    return chargeMs > 0 && this.#debtMs === DEBT_MS_MAX ? 'slow' : undefined;
  }

  #addInvalidation(key: string): void {
    this.#unsentInvalidations.add(key);
    this.wake();
  }

  #forget(key: string): void {
    if (this.#leasedKeys.delete(key) || this.#offers.delete(key)) this.bytes -= leasedKeyBytesOf(key);
    this.#accepted.delete(key);
    this.#unsentInvalidations.delete(key);
  }
}
