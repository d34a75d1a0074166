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
 * Before the primary writes a key that a gateway caches, it waits for the gateway to drop its copy. A wait of
 * up to this long is normal. The primary adds up the time beyond that for each gateway. When the total
 * reaches `DEBT_MS_MAX`, that gateway may cache nothing for `PENALTY_MS`.
 */
const FREE_WAIT_MS = 50;
const DEBT_MS_MAX = 250;
/**
 * A single write adds at most this much to the total time for which a gateway has delayed writes. One long
 * delay may be due to a stall of the primary itself, so it must not suffice to bar the gateway from caching.
 */
const CHARGE_MS_MAX = 150;
/**
 * A gateway is barred from caching if its cache has delayed writes for too long in total. But a cache also
 * saves time, so each cache hit reduces that total by this much: about the time that a node would have spent
 * on the read.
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
 * A write to a cached key waits until the gateway confirms that it has dropped the key. A gateway that delays
 * writes too much is barred from caching for a while, for one of these reasons:
 * - `lease-ran-out`: it did not confirm before its cache lease expired.
 * - `slow`: it confirmed late too often.
 */
export type Offence = 'lease-ran-out' | 'slow';

export class Account {
  readonly name: string;
  /**
   * Lets the primary detect that this gateway must empty its cache. The id names the epoch (the primary's
   * term) and the latest correction of the cluster's clock, as of the gateway's last accepted poll. If either
   * has changed since then, the cached values or their expiry times may be wrong.
   *
   * The primary can also force the gateway to empty its cache, by setting this field to undefined.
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
   * For each key that the gateway may have cached, the time until which it may answer reads from that copy.
   *
   * The time is Infinity until the key is written. It then becomes the expiry of the gateway's lease (its
   * time-limited permission to use its cache). Renewing the lease does not change that time, because the
   * response that renews it also tells the gateway to drop the key.
   */
  readonly #leasedKeys = new Map<string, number>();
  readonly #unsentInvalidations = new Set<string>();
  #sentInvalidations: readonly string[] = [];
  /**
   * A write of a cached key waits until this gateway confirms that it has dropped the key. These two fields
   * hold the earliest start and the earliest deadline of such waits. Each poll from the gateway resets both
   * to Infinity.
   */
  #awaitedSinceMs = Infinity;
  #awaitedUntilMs = Infinity;
  /**
   * The total time by which this gateway's late confirmations have delayed writes. It is gradually forgiven.
   * At `DEBT_MS_MAX`, the primary stops the gateway from caching for a while.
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
   * Processes a gateway's poll. The poll confirms that the gateway has dropped the keys that the previous
   * response invalidated. It also lists the keys that the gateway has evicted.
   *
   * Writes wait for these confirmations, so the primary bars a slow gateway from caching for a while.
   * @returns the reason if the primary bars the gateway now, and otherwise undefined.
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
   * Updates the total time for which writes have waited for this gateway to drop cached keys. A slow response
   * raises the total. Cache hits and the passing of time lower it.
   * @returns a reason to bar the gateway from caching for a while, if there is one: the total has reached its
   *   limit, or a write had to wait until the gateway's lease expired.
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
