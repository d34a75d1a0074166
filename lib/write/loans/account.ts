/** What the primary knows of one borrower: its loans, its lease, and the news that wait for its poll. */
import type { Clock } from '../../env/time/clock.ts';
import { type LoanNews, type LoanPoll, type Offer, loanBytesOf } from '../../protocol/loan-document.ts';

/** A borrower whose lease has run out while a write waited for it, or whose debt is too high, gets no lease for this long. */
const PENALTY_MS = 10_000;
/** The time that writes wait for a borrower beyond this adds to its debt. */
const FREE_WAIT_MS = 50;
const DEBT_MS_MAX = 250;
/** One wait adds at most this much, because the pause may have been the primary's own. */
const CHARGE_MS_MAX = 150;
/** A hit repays about the time that a node needs to read one key. */
const REPAID_MS_PER_HIT = 0.01;
/** This share of the time outside a penalty repays debt too. */
const REPAID_TIME_SHARE = 0.01;
/** A borrower that has not polled for this long, which is longer than a lease, is idle or dead. */
const SILENT_MS = 2_000;

/** Says why a penalty has begun. */
export type Offence = 'lease-ran-out' | 'slow';

export class Account {
  readonly name: string;
  /** What the loans rest on. It is undefined once they are void, until the borrower starts over. */
  basisId: string | undefined;
  lastNumber = 0;
  polledMs = 0;
  leaseEndsMs = -Infinity;
  /** The memory that the offers and loans take. */
  bytes = 0;
  /** True once the log has said that the borrower's share is full. */
  wasFull = false;
  readonly #clock: Clock;
  /** The offers that the borrower has no answer to. */
  readonly #offers = new Map<string, Offer>();
  /** The offers that the next answer lends. */
  readonly #accepted = new Set<string>();
  /**
   * The keys of which the borrower may have a copy, each with the time at which that copy is useless. That is the
   * end of the lease that ran at the key's recall, because every later lease comes with the recall.
   */
  readonly #loans = new Map<string, number>();
  readonly #unsentRecalls = new Set<string>();
  #sentRecalls: readonly string[] = [];
  /** These two are set while a write waits for the borrower. */
  #awaitedSinceMs = Infinity;
  #awaitedUntilMs = Infinity;
  /** The time that the loans have cost writes lately, less the time that they have saved. */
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
    return this.#loans.size > 0 && this.hasLease;
  }

  get isPenalized(): boolean {
    return this.#clock.monotonicMs() < this.#penaltyEndsMs;
  }

  get isSilent(): boolean {
    return this.#clock.monotonicMs() - this.polledMs > SILENT_MS;
  }

  /** Takes note of all that a poll confirms or gives back. Returns the offence if a penalty begins with it. */
  notePoll({ number, basisId, wantsLease, returns, hits }: LoanPoll): Offence | undefined {
    const offence = this.#settleWait(hits);
    this.lastNumber = number;
    this.polledMs = this.#clock.monotonicMs();
    if (offence !== undefined) this.#penaltyEndsMs = this.polledMs + PENALTY_MS;
    this.#awaitedSinceMs = Infinity;
    this.#awaitedUntilMs = Infinity;
    const startsOver = basisId === undefined;
    if (startsOver || !wantsLease) this.leaseEndsMs = -Infinity;
    const dropped = startsOver
      ? [...this.#loans.keys(), ...this.#offers.keys(), ...this.#unsentRecalls]
      : [...this.#sentRecalls, ...returns];
    for (const key of dropped) this.#forget(key);
    this.#sentRecalls = [];
    this.wake();
    return offence;
  }

  /** Marks a key, so that a write from now on spoils the offer. */
  addOffer(offer: Offer): void {
    this.#forget(offer.key);
    this.#offers.set(offer.key, offer);
    this.bytes += loanBytesOf(offer.key);
  }

  /** Answers an offer, unless a write has spoiled it since it was added. */
  decide(offer: Offer, isAccepted: boolean): void {
    if (this.#offers.get(offer.key) !== offer) return;
    if (isAccepted) this.#accepted.add(offer.key);
    else this.recall(offer.key);
    this.wake();
  }

  /** Asks the borrower to drop a key. Returns the time until which it may still use a copy, if that lies ahead. */
  recall(key: string): number | undefined {
    const uselessMs = this.#loans.get(key);
    if (uselessMs === undefined) {
      if (!this.#offers.has(key)) return undefined;
      this.#forget(key);
      this.#addRecall(key);
      return undefined;
    }
    const untilMs = Math.min(uselessMs, this.leaseEndsMs);
    if (uselessMs === Infinity) {
      this.#loans.set(key, untilMs);
      this.#addRecall(key);
    }
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= untilMs) return undefined;
    this.#awaitedSinceMs = Math.min(this.#awaitedSinceMs, nowMs);
    this.#awaitedUntilMs = Math.min(this.#awaitedUntilMs, untilMs);
    return untilMs;
  }

  /** Resolves when there is something to tell the borrower, or after `waitMs`. */
  untilNews(waitMs: number): Promise<void> {
    if (this.#unsentRecalls.size + this.#accepted.size > 0) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(waitMs, () => this.wake());
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** Ends the wait of `untilNews`. */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /** Returns what the borrower has yet to hear. From now on, it may have the accepted keys. */
  takeNews(): Pick<LoanNews, 'lent' | 'recalls'> {
    const lent = [...this.#accepted];
    for (const key of lent) {
      this.#offers.delete(key);
      this.#loans.set(key, Infinity);
    }
    this.#accepted.clear();
    this.#sentRecalls = [...this.#unsentRecalls];
    this.#unsentRecalls.clear();
    return { lent, recalls: this.#sentRecalls };
  }

  /** Weighs the time that writes have waited since the previous poll against the hits of that time. */
  #settleWait(hits: number): Offence | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#awaitedUntilMs) return 'lease-ran-out';
    if (this.isPenalized) return undefined;
    const repaidMs = REPAID_MS_PER_HIT * hits + REPAID_TIME_SHARE * (nowMs - this.polledMs);
    const chargeMs = Math.min(Math.max(0, nowMs - this.#awaitedSinceMs - FREE_WAIT_MS), CHARGE_MS_MAX);
    this.#debtMs = Math.min(Math.max(0, this.#debtMs - repaidMs) + chargeMs, DEBT_MS_MAX);
    return chargeMs > 0 && this.#debtMs === DEBT_MS_MAX ? 'slow' : undefined;
  }

  #addRecall(key: string): void {
    this.#unsentRecalls.add(key);
    this.wake();
  }

  #forget(key: string): void {
    if (this.#loans.delete(key) || this.#offers.delete(key)) this.bytes -= loanBytesOf(key);
    this.#accepted.delete(key);
    this.#unsentRecalls.delete(key);
  }
}
