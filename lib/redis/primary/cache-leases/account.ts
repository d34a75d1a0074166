/**
 * What the primary knows about one gateway's cache: which keys are in it, and until when the gateway may
 * serve reads from it. The primary also collects here what it has yet to tell the gateway: which further keys
 * it may cache, and which keys it must drop.
 */
import type { Clock } from '../../../env/time/clock.ts';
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
 * Before the primary writes a key that a gateway caches, it waits for the gateway to drop its copy. A wait of
 * up to this long is normal. The primary adds up the time beyond that for each gateway. When the total
 * reaches `DEBT_MS_MAX`, that gateway may cache nothing for `PENALTY_MS`.
 */
const FREE_WAIT_MS = 50;
const DEBT_MS_MAX = 250;
/**
 * A gateway is barred from caching if writes have waited too long in total for it to drop cached keys
 * (`DEBT_MS_MAX`). One wait adds at most this much to the total. A single long wait thus can't bar the
 * gateway, since the cause may be a stall of the primary itself.
 */
const CHARGE_MS_MAX = 150;
/**
 * A write must wait until gateways have dropped its key from their caches. The primary adds up these delays
 * for each gateway, and temporarily bars the gateway from caching if the total gets too high. Each cache hit
 * subtracts this much from the total, because the hit saves a node about this much work.
 */
const REPAID_MS_PER_HIT = 0.01;
/**
 * Old delays are gradually forgiven: the total time for which a gateway has delayed writes shrinks by this
 * share of the elapsed time (10 ms per second). It does not shrink while the gateway is barred from caching.
 */
const REPAID_TIME_SHARE = 0.01;
/**
 * A gateway that uses its cache keeps asking the primary for invalidations. After this long without such a
 * request, the primary may forget which keys the gateway has cached. This must be longer than the gateway's
 * permission to cache (its lease) lasts.
 */
const SILENT_MS = 2_000;

/**
 * A write to a cached key waits until the gateway confirms that it has dropped the key. A gateway that delays
 * writes too much is barred from caching for a while, for one of these reasons:
 * - `lease-ran-out`: it did not confirm before its cache lease expired.
 * - `slow`: it confirmed late too often.
 */
export type Offence = 'lease-ran-out' | 'slow';

export class Account {
  readonly name: string;
  /**
   * A gateway must empty its cache after a failover or a correction of the cluster's clock, because cached
   * values or expiry times may then be wrong. The primary has an id that changes with each such event. This
   * field holds the id from when the primary last accepted a cache request from this gateway.
   *
   * If the two ids differ, the primary tells the gateway to empty its cache. Set this field to undefined to
   * force that.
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
   * For each key that the gateway may have cached, the time until which it may answer reads from that copy:
   * - Infinity, if no write of the key has arrived.
   * - Otherwise, the time at which the gateway's permission to use its cache (its lease) was due to expire
   *   when the write arrived. A later renewal doesn't count, because it also tells the gateway to drop the
   *   key.
   */
  readonly #leasedKeys = new Map<string, number>();
  readonly #unsentInvalidations = new Set<string>();
  #sentInvalidations: readonly string[] = [];
  /**
   * A write of a cached key waits until the gateway confirms that it has dropped the key. To detect a slow
   * gateway, this field records when the first such wait began, and `#awaitedUntilMs` records the earliest
   * deadline. Both are reset to Infinity whenever the gateway asks for further invalidations.
   */
  #awaitedSinceMs = Infinity;
  #awaitedUntilMs = Infinity;
  /**
   * A write of a cached key waits until the gateway has dropped its copy. This field adds up how long this
   * gateway has kept writes waiting beyond the normal delay. The sum shrinks over time and with cache hits.
   * If it reaches `DEBT_MS_MAX`, the gateway may cache nothing for a while.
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
   * Handles a gateway's request for more cache invalidations (a poll). Each poll confirms that the gateway
   * has applied the previous invalidations. It also lists the keys that the gateway has evicted by itself.
   *
   * A write of a cached key must wait for that confirmation. So if a gateway confirms too slowly, the primary
   * forbids it to cache for a while.
   * @returns the reason for such a ban if one starts now, and otherwise undefined.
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

  /**
   * Ends the wait in `untilNews`, if there is one, so that the primary answers the gateway's open request
   * now.
   */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /**
   * Returns what the primary has yet to tell this gateway: the keys that it may now cache (`lent`), and the
   * keys that it must drop (`recalls`). Marks both as sent. From now on, the primary assumes that the gateway
   * has cached the keys in `lent`.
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
   * Decides whether this gateway's cache delays writes too much. A write to a cached key waits until the
   * gateway has dropped the key, and long waits add up in `#debtMs`. That total shrinks over time. It also
   * shrinks with each cache hit, so that a useful cache may cause more delay.
   * @returns a reason to bar the gateway from caching for a while: `slow` if the total has reached its limit,
   *   or `lease-ran-out` if a write had to wait until the gateway's permission to cache expired.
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
