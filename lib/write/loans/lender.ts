/** Lends keys to gateways, which answer reads from their copies while they have a lease. README.md has the rules. */
import { Broadcast } from '../../base/async/broadcast.ts';
import { expectedError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import {
  type LoanAnswer,
  type LoanPoll,
  LOAN_LEASE_MS,
  type Offer,
  POLL_KEYS_MAX,
} from '../../protocol/loan-document.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Engine } from '../../storage/engine.ts';
import { Account, type Offence } from './account.ts';
import { type OpenRecall, RecallGate, type RecallGateOptions } from './recall-gate.ts';
import { idsToClose, shareOf } from './room.ts';

/** What a lender has to know of its node's place in the cluster. */
export interface LendingTerms {
  /** Returns true while this node is the primary, and is not about to hand over or stop. */
  isPrimary(): boolean;
  /** Returns true if a successor would wait out this node's leases, or if there can be none. */
  isOutwaited(): boolean;
  /** Returns true if no other node can have taken over yet. */
  isInStep(): boolean;
  /** Returns the LSN that all nodes in step have applied. */
  minAppliedLsn(): number;
  /** Returns true if the data directory says that a process on it may have granted leases. */
  hasMark(): boolean;
  /** Returns true if that mark is durable. Otherwise it begins to save the mark. */
  ensureMark(): boolean;
}

export interface LenderOptions extends Pick<RecallGateOptions, 'clock' | 'groupCommit' | 'queueBytesMax'> {
  readonly engine: Pick<Engine, 'table' | 'history' | 'timeOfDay' | 'prefetchFromDisk'>;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'nearCacheHits' | 'recallWaits'>;
  readonly terms: LendingTerms;
  /** The memory that the borrowers share. */
  readonly roomBytes?: number;
}

/** The lender lets a lease last 1 % longer than the borrower does, in case their clocks run at different rates. */
export const HONOURED_LEASE_MS = 1.01 * LOAN_LEASE_MS;
/** A poll without news is answered after this time. The next answer then still comes within the lease. */
const POLL_MS = LOAN_LEASE_MS / 3;
/** The loans of a borrower that has not polled for this long are void. */
const IDLE_MS_MAX = 600_000;
const BORROWERS_MAX = 256;
/** This holds 50,000 keys of 120 bytes for each of twelve gateways. */
const ROOM_BYTES = 128 * MIB;
const LOANS_VOID = { refusal: 'the loans are void' };
const EARLIER_BORROWERS = 'the gateways from before the restart';
const WARNINGS: Readonly<Record<Offence, string>> = {
  'lease-ran-out': 'a write has waited for a gateway until its lease ended',
  slow: 'writes have waited for a gateway again and again, so it gets no lease for a while',
};

export class Lender {
  readonly gate: RecallGate;
  readonly #options: LenderOptions;
  readonly #accounts = new Map<string, Account>();
  /** Fires when a borrower has polled. */
  readonly #polls = new Broadcast();
  /** Any key may be lent until this time, because this process does not know the loans of the previous one. */
  #presumedUntilMs: number | undefined;

  constructor(options: LenderOptions) {
    const { clock, terms } = options;
    this.#options = options;
    if (terms.hasMark()) this.#presumedUntilMs = clock.monotonicMs() + HONOURED_LEASE_MS;
    this.gate = new RecallGate({
      ...options,
      hasLoans: () => this.hasLoans,
      recall: (keys) => this.#recall(keys),
    });
  }

  /** False if no borrower can have a copy. */
  get hasLoans(): boolean {
    return this.#accounts.size > 0 || this.#presumedUntilMs !== undefined;
  }

  /** Answers a borrower's poll as soon as there is news. @throws ShiplogError `not-primary`. */
  async poll(poll: LoanPoll): Promise<LoanAnswer> {
    const { terms, logger, metrics } = this.#options;
    const known = this.#accounts.get(poll.borrowerId);
    if (known !== undefined && poll.number <= known.lastNumber) {
      return { refusal: 'a later poll has arrived' };
    }
    const startsOver = poll.basisId === undefined;
    const continues = !startsOver && known?.basisId === poll.basisId && poll.number === known.lastNumber + 1;
    // A node that hands over or stops waits for this poll, so it counts even if it is refused below.
    let offence;
    if (known !== undefined && (startsOver || continues)) {
      offence = known.notePoll(poll);
      if (offence !== undefined) logger.warn(WARNINGS[offence], { gateway: known.name });
      this.gate.review();
      this.#polls.fire();
    }
    if (!terms.isPrimary()) throw expectedError('not-primary', 'only the primary lends keys');
    if (!terms.isOutwaited()) return { refusal: 'the cluster has several nodes, and no automatic failover' };
    const basisId = this.#basisId;
    if (!startsOver && !(continues && poll.basisId === basisId)) return LOANS_VOID;
    const account = known ?? this.#open(poll);
    if (account === undefined) return { refusal: `the primary has ${BORROWERS_MAX} borrowers already` };
    account.basisId = basisId;
    metrics.nearCacheHits.increment(poll.hits);
    this.#takeOffers(account, poll.offers);
    // A slow borrower should give its lease back at once, and one that shrinks has more keys to return.
    const isUrgent =
      offence === 'slow' || (poll.returns.length === POLL_KEYS_MAX && poll.offers.length === 0);
    return await this.#answer(account, poll, isUrgent);
  }

  /** Voids all loans. They are honoured until their borrowers start over, or their leases end. */
  voidLoans(): void {
    for (const account of this.#accounts.values()) {
      account.basisId = undefined;
      account.wake();
    }
  }

  /** Resolves when no borrower can use a copy, and no write is held. The node must have stopped lending. */
  async endLeases(): Promise<void> {
    const { clock } = this.#options;
    this.voidLoans();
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

  /** The time for which some borrower may still use a copy. */
  get #leftMs(): number {
    const using = [...this.#accounts.values()].filter((account) => account.mayUseCopies);
    const endMs = Math.max(this.#presumedUntilMs ?? -Infinity, ...using.map((each) => each.leaseEndsMs));
    return endMs - this.#options.clock.monotonicMs();
  }

  /** Opens an account. If there are too many, one without a lease gives way. */
  #open(poll: LoanPoll): Account | undefined {
    if (this.#accounts.size >= BORROWERS_MAX) {
      const [idleId] = [...this.#accounts].find(([, account]) => !account.hasLease) ?? [];
      if (idleId === undefined) return undefined;
      this.#accounts.delete(idleId);
    }
    const account = new Account(poll.name, this.#options.clock);
    account.notePoll(poll);
    this.#accounts.set(poll.borrowerId, account);
    return account;
  }

  /** Marks the offered keys, and decides on them once the writes that have passed the gate are visible. */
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
      // Each refusal frees memory, so the last offers may fit.
      for (const offer of offers) {
        account.decide(offer, account.bytes <= shareBytes && this.#isCurrent(offer));
      }
    };
    const prefetching = engine.prefetchFromDisk(offers.map(({ key }) => key)) ?? Promise.resolve();
    void prefetching.catch(() => {}).then(() => groupCommit.whenFlushed(decide));
  }

  /** Voids the loans of silent borrowers if memory is short. Returns the share of this borrower. */
  #makeRoomFor(account: Account): number {
    const { roomBytes = ROOM_BYTES } = this.#options;
    for (const id of idsToClose(this.#accounts, roomBytes)) this.#accounts.delete(id);
    return shareOf(account, [...this.#accounts.values()], roomBytes);
  }

  /** Returns true if every node in step shows the key as it was offered. */
  #isCurrent({ key, position, deadlineMs }: Offer): boolean {
    const { table, history, timeOfDay } = this.#options.engine;
    // The commit of a large transaction does not recall its staged keys again.
    if (this.gate.isLocked(key)) return false;
    try {
      const row = table.get(key);
      const isUnchanged =
        position === (row === undefined ? null : formatPosition(history.positionOf(row.lsn)));
      const isEverywhere = (row?.lsn ?? table.lastLsnOf(key)) <= this.#options.terms.minAppliedLsn();
      return isUnchanged && isEverywhere && deadlineMs === timeOfDay.shownDeadline(row?.expiresAtMs ?? null);
    } catch {
      // A table that is closed or damaged reports that to the reads and writes that need it.
      return false;
    }
  }

  async #answer(
    account: Account,
    { borrowerId, number, wantsLease }: LoanPoll,
    isUrgent: boolean,
  ): Promise<LoanAnswer> {
    const { engine, terms } = this.#options;
    const mayGrant = (): boolean =>
      wantsLease && terms.isOutwaited() && terms.isInStep() && !account.isPenalized && terms.ensureMark();
    if (wantsLease && !isUrgent && (account.hasLease || !mayGrant())) await account.untilNews(POLL_MS);
    const shareBytes = this.#makeRoomFor(account);
    const basisId = this.#basisId;
    const isLatest = this.#accounts.get(borrowerId) === account && account.lastNumber === number;
    if (!isLatest || account.basisId !== basisId) return LOANS_VOID;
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

  #recall(keys: readonly string[]): OpenRecall | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= (this.#presumedUntilMs ?? Infinity)) this.#presumedUntilMs = undefined;
    let longest: OpenRecall | undefined;
    if (this.#presumedUntilMs !== undefined && keys.length > 0) {
      longest = { borrowerName: EARLIER_BORROWERS, untilMs: this.#presumedUntilMs };
    }
    for (const [id, account] of this.#accounts) {
      if (nowMs - account.polledMs > IDLE_MS_MAX) this.#accounts.delete(id);
      for (const key of keys) {
        const untilMs = account.recall(key) ?? -Infinity;
        if (untilMs > (longest?.untilMs ?? -Infinity)) longest = { borrowerName: account.name, untilMs };
      }
    }
    return longest;
  }
}
