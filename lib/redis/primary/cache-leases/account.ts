/**
 * What the primary knows about one gateway's cache: its keys, its lease, and the news to send in response to
 * its next poll. An *offer* is the gateway's request to cache a key.
 *
 * A write waits until the gateway confirms the invalidation of its key. Long waits add to the gateway's
 * *debt*, which time and cache hits repay. At `DEBT_MS_MAX`, the gateway is penalized.
 */
import type { Clock } from '../../../env/time/clock.ts';
import {
  type CacheLeaseUpdate,
  type CacheLeasePoll,
  type Offer,
  leasedKeyBytesOf,
} from '../../protocol/cache-lease-document.ts';

/** A penalized gateway gets no lease for this long, and repays no debt. */
const PENALTY_MS = 10_000;
/** Only the part of a wait beyond this adds to the debt. */
const FREE_WAIT_MS = 50;
const DEBT_MS_MAX = 250;
/** The most debt from one wait. It is too little for a penalty, since the primary itself may have stalled. */
const CHARGE_MS_MAX = 150;
/** Debt repaid per cache hit: about the work that a hit saves. */
const REPAID_MS_PER_HIT = 0.01;
/** Debt repaid as time passes: 10 ms per second. */
const REPAID_TIME_SHARE = 0.01;
/** After this long without a poll, the primary may forget the gateway's keys. Must be longer than a lease. */
const SILENT_MS = 2_000;

/** The reason for a penalty: a write waited until the lease expired, or the debt reached its limit. */
export type Offence = 'lease-ran-out' | 'slow';

export class Account {
  readonly name: string;
  /**
   * The primary's basis id at the last accepted poll. That id changes with a failover or a correction of the
   * cluster's clock, and the gateway must then empty its cache. Set this to undefined to force that.
   */
  basisId: string | undefined;
  lastNumber = 0;
  polledMs = 0;
  leaseEndsMs = -Infinity;
  /** The memory used to track the offered and leased keys. */
  bytes = 0;
  /** True once the primary has warned that this gateway has used up its share of that memory. */
  wasFull = false;
  readonly #clock: Clock;
  /** The offers that have had no response yet. */
  readonly #offers = new Map<string, Offer>();
  /** The keys of those offers that the next response will grant. */
  readonly #accepted = new Set<string>();
  /**
   * Until when the gateway may serve each key: Infinity until a write arrives, and then the end of the
   * current lease. Later renewals don't count, because they carry the invalidation.
   */
  readonly #leasedKeys = new Map<string, number>();
  readonly #unsentInvalidations = new Set<string>();
  #sentInvalidations: readonly string[] = [];
  /** The earliest start and the earliest deadline of the writes' waits since the last poll. */
  #awaitedSinceMs = Infinity;
  #awaitedUntilMs = Infinity;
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
   * A poll confirms the previous invalidations, and lists the keys that the gateway has evicted. Returns the
   * offence if a penalty starts now.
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

  /** A write of the key before the response cancels the offer, whose value is then stale. */
  addOffer(offer: Offer): void {
    this.#forget(offer.key);
    this.#offers.set(offer.key, offer);
    this.bytes += leasedKeyBytesOf(offer.key);
  }

  /** Grants or rejects an offer, unless it has been cancelled. */
  decide(offer: Offer, isAccepted: boolean): void {
    if (this.#offers.get(offer.key) !== offer) return;
    if (isAccepted) this.#accepted.add(offer.key);
    else this.invalidate(offer.key);
    this.wake();
  }

  /** Returns until when the gateway may still serve the old value, or undefined if a write need not wait. */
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

  /** Holds the poll open for up to `waitMs`, until there is a grant or an invalidation to send. */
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

  /** Ends the wait in `untilNews`. */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /** Returns the unsent grants (`lent`) and invalidations (`recalls`), and marks them as sent. */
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

  /** Updates the debt for the time since the last poll. */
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
