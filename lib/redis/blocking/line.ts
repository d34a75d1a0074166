/**
 * The waiters of this gateway that have sent the same command, and the *attempts* that may bring them a reply.
 *
 * An attempt is a place on the primary, or else a look. It belongs to the line, not to a waiter: its element goes to the
 * oldest waiter. So a few places serve any number of waiters, and most timeouts concern no place.
 *
 *     placing ──a place is declined──▶ looking ──a look finds nothing──▶ pausing ──▶ placing
 *
 * Tickets order the arrivals of waiters and the moments at which the keys were seen empty.
 */
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type Reply, isErrorReply, isNil, stringsOf } from '../../evaluator/resp/reply.ts';
import type { BlockedCommand } from './blocked-command.ts';
import { type FollowedCalls, isRefusal, lacksSpace } from './followed-calls.ts';
import type { PlaceEnd, Places } from './places.ts';
import type { Waiter, WaiterLine } from './waiter.ts';

export interface LineParts {
  readonly clock: Clock;
  /** How long other commands wait for the cluster. */
  readonly timeoutMs: number;
  readonly places: Places;
  readonly followedCalls: FollowedCalls;
  readonly warn: (message: string) => void;
}

/** What a line asks of the room around it. */
export interface LineHost {
  /** The time between two looks that find nothing. */
  readonly pauseMs: number;
  /** Returns true if an element of these keys may still come back from another line. */
  isHeldUp(line: Line): boolean;
  /** Hears that the line has handled all events so far. */
  noteBalanced(line: Line): void;
  /** Takes over a waiter whose command needs a first look of its own, when that look has found nothing. */
  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void;
}

interface Attempt {
  /** The attempt has this waiter's age, and an error goes to this waiter. */
  readonly owner: Waiter;
  readonly isLook: boolean;
  /** If the attempt finds nothing, the keys were empty after this ticket. */
  ticket: number;
  withdraw(): void;
}

/** A line keeps this many places, and more while the primary serves them all at once. */
const PLACES_MIN = 16;
const ATTEMPTS_MAX = 256;

export class Line implements WaiterLine {
  readonly command: BlockedCommand;
  readonly #parts: LineParts;
  readonly #host: LineHost;
  /** The oldest waiter comes first. */
  readonly #waiters = new Set<Waiter>();
  readonly #expired = new Set<Waiter>();
  /** The places that wait for an element, from the oldest. */
  #standing: Attempt[] = [];
  /** The looks, and the places that are being withdrawn. */
  readonly #ending = new Set<Attempt>();
  /** The elements that have found no waiter, in the order of their pops. */
  readonly #strays: Reply[] = [];
  #isReturning = false;
  /** True if the gateway is stopping, and the only waiter stays just for the outcome of its attempt. */
  #isDraining = false;
  #phase: 'placing' | 'looking' | 'pausing';
  #pauseTimer: Timer | undefined;
  #ticketCount = 0;
  /** The waiters up to this ticket have been there while the keys were empty. */
  #emptyTicket = 0;
  #placesMax = PLACES_MIN;
  #looksMax = 1;
  #servedCount = 0;
  #isBalanceDue = false;

  constructor(command: BlockedCommand, parts: LineParts, host: LineHost) {
    this.command = command;
    this.#parts = parts;
    this.#host = host;
    this.#phase = command.isFirstLook ? 'looking' : 'placing';
  }

  get waiterCount(): number {
    return this.#waiters.size;
  }

  /** True while an element may have left its key for which no waiter is there. */
  get isUnsettled(): boolean {
    const mayStray = this.command.blocking.undo !== undefined && this.#attemptCount > this.#waiters.size;
    return mayStray || this.#strays.length > 0 || this.#isReturning;
  }

  get isDone(): boolean {
    return this.#waiters.size + this.#attemptCount === 0 && !this.isUnsettled;
  }

  add(waiter: Waiter): void {
    waiter.line = this;
    waiter.ticket = this.#ticketCount += 1;
    this.#waiters.add(waiter);
    if (this.#strays.length > 0) waiter.resolve(this.#strays.shift());
    this.balanceSoon();
  }

  expire(waiter: Waiter): void {
    this.#expired.add(waiter);
    this.balanceSoon();
  }

  /** A popped element can go back to its key. A group's entry can't, so its consumer has to receive it. */
  drain(waiter: Waiter): void {
    if (this.command.blocking.delivers !== true) return waiter.resolve(undefined);
    this.#isDraining = true;
    waiter.expireAt(this.#parts.clock.monotonicMs());
    this.balanceSoon();
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    this.#expired.delete(waiter);
    this.balanceSoon();
  }

  /** The line acts once on all outcomes of a poll. */
  balanceSoon(): void {
    if (this.#isBalanceDue) return;
    this.#isBalanceDue = true;
    queueMicrotask(() => {
      this.#answerExpired();
      this.#isBalanceDue = false;
      this.#startAttempts();
      this.#withdrawAttempts();
      this.#returnStrays();
      if (this.isDone) this.#pauseTimer?.cancel();
      this.#host.noteBalanced(this);
    });
  }

  get #attemptCount(): number {
    return this.#standing.length + this.#ending.size;
  }

  /** A waiter gets nil once the keys have been empty in its time, and each attempt has another waiter. */
  #answerExpired(): void {
    const { takes, isFirstLook } = this.command;
    const hasLookedItself = !takes && !isFirstLook;
    for (const waiter of this.#expired) {
      const hasSeenEmpty =
        waiter.ticket <= this.#emptyTicket || (waiter.waitsLong && this.#standing.length > 0);
      const mayLeave = (hasSeenEmpty || this.#isDraining) && this.#attemptCount < this.#waiters.size;
      if (!mayLeave && !hasLookedItself) return;
      waiter.resolve(undefined);
    }
  }

  #startAttempts(): void {
    if (this.#servedCount > 0) {
      this.#placesMax = Math.min(Math.max(PLACES_MIN, 2 * this.#servedCount), ATTEMPTS_MAX);
    }
    this.#servedCount = 0;
    const wantedCount = this.command.takes ? this.#waiters.size : Math.min(1, this.#waiters.size);
    if (this.#attemptCount >= wantedCount || this.#phase === 'pausing') return;
    if (this.#isReturning || this.#host.isHeldUp(this)) return;
    if (this.#phase === 'looking') {
      while (this.#attemptCount < wantedCount && this.#ending.size < this.#looksMax) this.#look();
      return;
    }
    const newCount = Math.min(wantedCount, this.#placesMax) - this.#attemptCount;
    if (newCount <= 0) return;
    const unplaced = this.#waiters.values().drop(this.#attemptCount);
    for (const waiter of unplaced.take(newCount)) this.#takePlace(waiter);
  }

  /** Withdraws the places that no waiter needs, and one more if an expired waiter has yet to see the keys empty. */
  #withdrawAttempts(): void {
    const surplus = this.#standing.length - (this.#waiters.size - this.#expired.size);
    const needsLook = this.#expired.size > 0 && this.#ending.size === 0 && this.#standing.length > 0;
    for (let count = Math.max(surplus, Number(needsLook)); count > 0; count -= 1) {
      // Without such a place, the youngest goes.
      const index = this.#standing.findIndex(({ owner }) => owner.isExpired || !this.#waiters.has(owner));
      const place = this.#standing.splice(index, 1)[0]!;
      place.ticket = this.#ticketCount;
      this.#ending.add(place);
      place.withdraw();
    }
    if (this.#waiters.size > 0 && !this.#isDraining) return;
    for (const attempt of this.#ending) if (attempt.isLook) attempt.withdraw();
  }

  /** The elements go back together, once no later one can arrive, so that they keep their order. */
  #returnStrays(): void {
    if (this.#strays.length === 0 || this.#attemptCount > 0) return;
    const { database, blocking } = this.command;
    const undos = this.#strays.splice(0).map((reply) => blocking.undo!(stringsOf(reply)));
    this.#isReturning = true;
    void this.#parts.followedCalls.putBack(undos.reverse(), database).then(() => {
      this.#isReturning = false;
      this.balanceSoon();
    });
  }

  #takePlace(owner: Waiter): void {
    const withdraw = this.#parts.places.take(this.command, {
      startMs: owner.startMs,
      onEnd: (end) => this.#endPlace(place, end),
      countCrowd: () => (place === this.#standing.at(-1) ? this.#waiters.size - this.#attemptCount : 0),
    });
    const place: Attempt = { owner, isLook: false, ticket: 0, withdraw };
    this.#standing.push(place);
  }

  #endPlace(place: Attempt, end: PlaceEnd): void {
    if (!this.#ending.delete(place)) this.#standing = this.#standing.filter((each) => each !== place);
    if (end === 'empty') this.#emptyTicket = Math.max(this.#emptyTicket, place.ticket);
    else if (end === 'declined' && this.#phase === 'placing') this.#phase = 'looking';
    else if (typeof end === 'object') this.#handOut(end.reply, place);
    this.balanceSoon();
  }

  #look(): void {
    const { database, version, commands } = this.command;
    const { replies, withdraw } = this.#parts.followedCalls.start({ commands, version }, database);
    const [oldest] = this.#waiters;
    const owner = this.#waiters.values().find(({ ticket }) => ticket > this.#emptyTicket) ?? oldest!;
    const look: Attempt = { owner, isLook: true, ticket: this.#ticketCount, withdraw };
    this.#ending.add(look);
    const end = (handle: () => void): void => {
      this.#ending.delete(look);
      handle();
      this.balanceSoon();
    };
    replies.then(
      (given) => end(() => this.#endLook(look, given)),
      (error: unknown) => end(() => this.#failLook(look, error)),
    );
  }

  #endLook(look: Attempt, [reply, ...furtherReplies]: readonly Reply[]): void {
    if (!isNil(reply!)) {
      this.#looksMax = Math.min(this.#looksMax + 1, ATTEMPTS_MAX);
      return this.#handOut(reply!, look);
    }
    this.#emptyTicket = Math.max(this.#emptyTicket, look.ticket);
    if (!this.command.isFirstLook) return this.#pause();
    if (look.owner.isExpired || !this.#waiters.delete(look.owner)) return;
    this.#host.readmit(look.owner, this.command, furtherReplies);
  }

  /** No failover, outage or lack of space ends a wait. */
  #failLook({ owner }: Attempt, error: unknown): void {
    if (isRefusal(error) && this.#waiters.has(owner)) return owner.reject(error);
    if (lacksSpace(error)) {
      this.#parts.warn(`a blocked command waits, because its pop has failed with the error ${error.code}`);
    }
    this.#pause();
  }

  #handOut(reply: Reply, { owner }: Attempt): void {
    if (isErrorReply(reply)) {
      // As in Redis, a command that already waits goes on waiting if its only key gets another type.
      const hasWaited =
        owner.ticket <= this.#emptyTicket || (!this.command.takes && !this.command.isFirstLook);
      const isIgnored =
        hasWaited &&
        this.command.isShared &&
        this.command.keys.length === 1 &&
        reply.error.startsWith('WRONGTYPE');
      return isIgnored || !this.#waiters.has(owner) ? this.#pause() : owner.resolve(reply);
    }
    if (!this.command.takes) return this.#waiters.forEach((waiter) => waiter.resolve(reply));
    const [oldest] = this.#waiters;
    this.#servedCount += 1;
    if (oldest !== undefined) oldest.resolve(reply);
    else if (this.command.isShared) this.#strays.push(reply);
  }

  #pause(): void {
    if (this.#phase === 'pausing') return;
    this.#phase = 'pausing';
    this.#looksMax = 1;
    this.#pauseTimer = this.#parts.clock.setTimer(this.#host.pauseMs, () => {
      this.#phase = this.command.isFirstLook ? 'looking' : 'placing';
      this.balanceSoon();
    });
  }
}
