/**
 * Answers reads from rows that the primary has lent to this gateway. The primary recalls a row before it writes it,
 * so a copy is never stale while the lease runs. lib/write/loans/README.md has the rules.
 */
import { messageOf } from '../../base/errors.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { LOAN_LEASE_MS, type LoanAnswer, type LoanPoll } from '../../protocol/loan-document.ts';
import { Copies, type Row, type Version } from './copies.ts';
import { ReadCounts } from './read-counts.ts';

export interface NearCacheOptions extends Pick<LoanPoll, 'borrowerId' | 'name'> {
  readonly clock: Clock;
  /** Sends a poll to the primary. */
  readonly send: (poll: LoanPoll) => Promise<LoanAnswer>;
  readonly bytesMax: () => number;
  readonly warn: (message: string) => void;
}

/** The keys that tracking clients read or hold. */
export interface Tracking {
  has(key: string): boolean;
  /** Hears of keys whose next change the near cache may miss. */
  end(keys: Iterable<string>): void;
}

export interface NearCacheFigures {
  /** The keys that reads have taken from copies. */
  readonly hits: number;
  /** The keys that reads have asked a node for. */
  readonly misses: number;
  readonly recalls: number;
  readonly keyCount: number;
  readonly bytes: number;
  readonly hasLease: boolean;
  /** Why the last poll has failed, if it has. */
  readonly refusal: string | undefined;
  /** What has limited the near cache lately, if anything has. */
  readonly limit: string | undefined;
}

/** Expiry recalls nothing, so a copy ends this long before its deadline. */
const DEADLINE_MARGIN_MS = 2_000;
/** A gateway without reads for this long gives its lease back, and stops polling. */
const IDLE_MS = 10_000;
/** After a refusal, the gateway offers nothing for a time that doubles between these bounds. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 5_000;
const FAILURES_BEFORE_PAUSE = 2;
/** A limit is shown for this long after it has last applied. */
const LIMIT_SHOWN_MS = 60_000;
const PENALTY = 'the primary withholds its lease, because writes have waited for this gateway';

export class NearCache {
  readonly #options: NearCacheOptions;
  readonly #copies: Copies;
  readonly #readCounts = new ReadCounts();
  readonly #counts = { hits: 0, misses: 0, recalls: 0 };
  #phase: 'idle' | 'polling' | 'paused' | 'closed' = 'idle';
  #pollCount = 0;
  /** The polls up to this number were sent to other URLs than the present ones. */
  #lastVoidPoll = 0;
  #reportedHits = 0;
  /** What the loans rest on, or undefined if the next poll starts over. */
  #basisId: string | undefined;
  #leaseEndsMs = -Infinity;
  /** A suspend stops the monotonic clock, so the lease also ends by the time of day. */
  #leaseEndsWallMs = -Infinity;
  /** The cluster's time is at most the monotonic time plus this. */
  #timeOffsetMs = 0;
  #usedMs = -Infinity;
  #pauseMs = PAUSE_MS_MIN;
  #refusal: string | undefined;
  #isPenalized = false;
  #tracking: Tracking | undefined;
  /** The time at which each limit has last applied. */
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

  /** Returns the rows of all these stored keys as they are at this instant, or undefined if a node has to be asked. */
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

  /** Takes note of a row that a node has answered with. One that is tracked or read often is offered to the primary. */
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

  /** Returns the time until a key expires, or undefined unless it is lent and the lease runs. */
  lifetimeMsOf(key: string): number | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    const row = this.#copies.peek(key);
    if (row === undefined || !this.#hasLeaseAt(nowMs)) return undefined;
    return Math.max(0, (row.item?.deadlineMs ?? Infinity) - nowMs - this.#timeOffsetMs);
  }

  versionOf(key: string): Version | undefined {
    return this.#copies.versionOf(key);
  }

  /** Drops a copy of any other version. A copy that was not lent yet gets no recall. */
  keepOnly(key: string, version: Version): void {
    if (this.versionOf(key) !== version) this.#copies.giveBack(key);
  }

  /** Keeps the polls going as a read does. Returns whether the lease runs. */
  keepLease(): boolean {
    this.#usedMs = this.#options.clock.monotonicMs();
    return this.#hasLeaseAt(this.#usedMs);
  }

  /** Takes note that the primary has run commands on this key, which have written nothing. */
  noteReadOnPrimary(key: string): void {
    this.#readCounts.noteWithoutRow(key);
  }

  /** Returns true if the cache has this key, or would take it at its next read. */
  wants(key: string): boolean {
    return this.#copies.has(key) || this.#readCounts.isDue(key);
  }

  /** Takes note that this gateway has written a key that it had read. */
  noteWrite(key: string): void {
    this.#readCounts.reset(key);
  }

  /** Drops all copies, because the gateway now uses other nodes. Their primary may know nothing of the loans. */
  noteMove(): void {
    this.#lastVoidPoll = this.#pollCount;
    this.#startOver();
  }

  /** Gives all loans back, so that no write waits for the end of the lease. Never rejects. */
  async close(): Promise<void> {
    const hasLoans = this.#basisId !== undefined;
    this.#phase = 'closed';
    this.#startOver();
    if (hasLoans) await this.#send(false);
  }

  /** Tracking needs only the loan, so a value that is too large is left out. */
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
    // The success of a poll that starts over does not end a series of failures.
    let failureCount = 0;
    const keepsFailing = (): boolean => failureCount >= FAILURES_BEFORE_PAUSE;
    const owesLease = (): boolean => this.#isPenalized && this.#hasLeaseAt(clock.monotonicMs());
    const needsLease = (): boolean => isUsed() && !keepsFailing() && !owesLease();
    for (let wantsLease = true; this.#phase === 'polling'; wantsLease = needsLease()) {
      const startsOver = this.#basisId === undefined;
      const isAnswered = await this.#poll(wantsLease);
      if (!isAnswered) failureCount += 1;
      else if (!startsOver) failureCount = 0;
      // After a failure, a poll that starts over follows at once, because the primary may be waiting for it.
      if (startsOver && (!isAnswered || keepsFailing())) await this.#pause();
      else if (!wantsLease && !isUsed() && this.#phase === 'polling') this.#phase = 'idle';
    }
  }

  /** Sends one poll, and applies its answer. Returns false if all loans have become void. */
  async #poll(wantsLease: boolean): Promise<boolean> {
    const { clock } = this.#options;
    if (!wantsLease) this.#leaseEndsMs = -Infinity;
    const [sentMs, sentWallMs] = [clock.monotonicMs(), clock.wallMs()];
    const answer = await this.#send(wantsLease);
    if (this.#phase === 'closed' || this.#pollCount === this.#lastVoidPoll) return false;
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
      this.#leaseEndsMs = sentMs + LOAN_LEASE_MS;
      this.#leaseEndsWallMs = sentWallMs + LOAN_LEASE_MS;
    }
    return true;
  }

  #send(wantsLease: boolean): Promise<LoanAnswer> {
    const { borrowerId, name, send } = this.#options;
    const basisId = this.#basisId;
    // A poll that starts over may reach two nodes, so only a later one can offer keys.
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
