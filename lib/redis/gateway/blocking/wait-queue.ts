/**
 * The queue of this gateway's clients (*waiters*) that are blocked on the same command.
 *
 * The queue asks for elements on behalf of all its waiters, and gives each to the oldest. So a few requests
 * (*attempts*) serve any number of waiters, and most waiters can time out without a request.
 *
 * An attempt is normally a registration, which waits on the primary. If the primary declines it, the queue
 * pops without blocking until the keys are empty, pauses, and tries the primary again.
 *
 * Even `BRPOP jobs 0.001` may get nil only if the keys were found empty after it arrived. So waiters are
 * numbered in arrival order (*tickets*), and an empty result holds for those that arrived before its request.
 */
import type { Clock, Timer } from '../../../env/time/clock.ts';
import { type Reply, isErrorReply, isNil, stringsOf } from '../../evaluator/resp/reply.ts';
import type { BlockedCommand } from './blocked-command.ts';
import { type FollowedCalls, isRefusal, lacksSpace } from './followed-calls.ts';
import type { RegistrationEnd, Registrations } from './registrations.ts';
import type { QueueOfWaiter, Waiter } from './waiter.ts';

export interface WaitQueueDependencies {
  readonly clock: Clock;
  /** The gateway's timeout for ordinary, non-blocking commands. */
  readonly timeoutMs: number;
  readonly registrations: Registrations;
  readonly followedCalls: FollowedCalls;
  readonly warn: (message: string) => void;
}

/** What a wait queue needs from the `WaitingRoom` that owns it. */
export interface WaitQueueHost {
  /** The polling interval. */
  readonly pauseMs: number;
  /** Returns whether the queue must not pop, because another may still push an element back to its keys. */
  isHeldUp(waitQueue: WaitQueue): boolean;
  /** Called after each balancing, so that the host can drop a finished queue and resume held-up ones. */
  noteBalanced(waitQueue: WaitQueue): void;
  /** Moves an XREAD whose first attempt found nothing into the shared queue for its resolved ids. */
  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void;
}

interface Attempt {
  /**
   * The waiter whose age sets the attempt's priority. It gets an error, but an element goes to the oldest.
   */
  readonly owner: Waiter;
  readonly isNonBlocking: boolean;
  /**
   * The last ticket for which an empty result holds: the newest when a non-blocking pop was sent, or a
   * registration was withdrawn.
   */
  ticket: number;
  withdraw(): void;
}

/** The lowest limit on a queue's registrations. It rises up to `ATTEMPTS_MAX` when many succeed at once. */
const REGISTRATIONS_MIN = 16;
const ATTEMPTS_MAX = 256;

export class WaitQueue implements QueueOfWaiter {
  readonly command: BlockedCommand;
  readonly #dependencies: WaitQueueDependencies;
  readonly #host: WaitQueueHost;
  /** The oldest waiter comes first. */
  readonly #waiters = new Set<Waiter>();
  readonly #expired = new Set<Waiter>();
  /** The registrations that wait on the primary, oldest first. */
  #standing: Attempt[] = [];
  /** The attempts that will end without a push: non-blocking pops, and withdrawn registrations. */
  readonly #ending = new Set<Attempt>();
  /** Popped elements that no waiter was left to receive, oldest first. */
  readonly #undelivered: Reply[] = [];
  #isReturning = false;
  /** True while an XREADGROUP awaits its last result at shutdown. */
  #isDraining = false;
  #phase: 'registering' | 'polling' | 'pausing';
  #pauseTimer: Timer | undefined;
  #ticketCount = 0;
  /** The keys have been found empty since the waiters up to this ticket arrived. */
  #emptyTicket = 0;
  #registrationsMax = REGISTRATIONS_MIN;
  #nonBlockingMax = 1;
  #servedCount = 0;
  #isBalanceDue = false;

  constructor(command: BlockedCommand, dependencies: WaitQueueDependencies, host: WaitQueueHost) {
    this.command = command;
    this.#dependencies = dependencies;
    this.#host = host;
    this.#phase = command.isFirstAttempt ? 'polling' : 'registering';
  }

  get waiterCount(): number {
    return this.#waiters.size;
  }

  /** True while an element is being pushed back, or may yet have to be. */
  get isInDoubt(): boolean {
    const mayGoUndelivered =
      this.command.blocking.undo !== undefined && this.#attemptCount > this.#waiters.size;
    return mayGoUndelivered || this.#undelivered.length > 0 || this.#isReturning;
  }

  get isDone(): boolean {
    return this.#waiters.size + this.#attemptCount === 0 && !this.isInDoubt;
  }

  add(waiter: Waiter): void {
    waiter.waitQueue = this;
    waiter.ticket = this.#ticketCount += 1;
    this.#waiters.add(waiter);
    if (this.#undelivered.length > 0) waiter.resolve(this.#undelivered.shift());
    this.balanceSoon();
  }

  expire(waiter: Waiter): void {
    this.#expired.add(waiter);
    this.balanceSoon();
  }

  /**
   * Unblocks a waiter at shutdown. A pop ends at once, because a late element can be pushed back. XREADGROUP
   * can't be undone, so it first awaits the attempt in flight.
   */
  drain(waiter: Waiter): void {
    if (this.command.blocking.delivers !== true) return waiter.resolve(undefined);
    this.#isDraining = true;
    waiter.expireAt(this.#dependencies.clock.monotonicMs());
    this.balanceSoon();
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    this.#expired.delete(waiter);
    this.balanceSoon();
  }

  /**
   * Answers the expired waiters, and matches the attempts to the others. Calls in a row share a microtask.
   */
  balanceSoon(): void {
    if (this.#isBalanceDue) return;
    this.#isBalanceDue = true;
    queueMicrotask(() => {
      this.#answerExpired();
      this.#isBalanceDue = false;
      this.#startAttempts();
      this.#withdrawAttempts();
      this.#returnUndelivered();
      if (this.isDone) this.#pauseTimer?.cancel();
      this.#host.noteBalanced(this);
    });
  }

  get #attemptCount(): number {
    return this.#standing.length + this.#ending.size;
  }

  /**
   * Replies nil to each expired waiter, once the keys have been found empty for it, and enough waiters remain
   * to receive what the attempts in flight may pop.
   */
  #answerExpired(): void {
    const { dequeues, isFirstAttempt } = this.command;
    const hasMadeOwnAttempt = !dequeues && !isFirstAttempt;
    for (const waiter of this.#expired) {
      const hasSeenEmpty =
        waiter.ticket <= this.#emptyTicket || (waiter.waitsLong && this.#standing.length > 0);
      const mayLeave = (hasSeenEmpty || this.#isDraining) && this.#attemptCount < this.#waiters.size;
      if (!mayLeave && !hasMadeOwnAttempt) return;
      waiter.resolve(undefined);
    }
  }

  #startAttempts(): void {
    if (this.#servedCount > 0) {
      this.#registrationsMax = Math.min(Math.max(REGISTRATIONS_MIN, 2 * this.#servedCount), ATTEMPTS_MAX);
    }
    this.#servedCount = 0;
    const wantedCount = this.command.dequeues ? this.#waiters.size : Math.min(1, this.#waiters.size);
    if (this.#attemptCount >= wantedCount || this.#phase === 'pausing') return;
    if (this.#isReturning || this.#host.isHeldUp(this)) return;
    if (this.#phase === 'polling') {
      while (this.#attemptCount < wantedCount && this.#ending.size < this.#nonBlockingMax) {
        this.#startNonBlocking();
      }
      return;
    }
    const newCount = Math.min(wantedCount, this.#registrationsMax) - this.#attemptCount;
    if (newCount <= 0) return;
    const unregistered = this.#waiters.values().drop(this.#attemptCount);
    for (const waiter of unregistered.take(newCount)) this.#register(waiter);
  }

  /** Withdraws surplus registrations, or one to confirm for an expired waiter that the keys are empty. */
  #withdrawAttempts(): void {
    const surplus = this.#standing.length - (this.#waiters.size - this.#expired.size);
    const needsEmptyCheck = this.#expired.size > 0 && this.#ending.size === 0 && this.#standing.length > 0;
    for (let count = Math.max(surplus, Number(needsEmptyCheck)); count > 0; count -= 1) {
      // If all owners still wait, the index is -1, and `splice` takes the newest registration.
      const index = this.#standing.findIndex(({ owner }) => owner.isExpired || !this.#waiters.has(owner));
      const registration = this.#standing.splice(index, 1)[0]!;
      registration.ticket = this.#ticketCount;
      this.#ending.add(registration);
      registration.withdraw();
    }
    if (this.#waiters.size > 0 && !this.#isDraining) return;
    for (const attempt of this.#ending) if (attempt.isNonBlocking) attempt.withdraw();
  }

  /** Pushes undelivered elements back once no pop is in flight, so that they keep their order. */
  #returnUndelivered(): void {
    if (this.#undelivered.length === 0 || this.#attemptCount > 0) return;
    const { database, blocking } = this.command;
    const undos = this.#undelivered.splice(0).map((reply) => blocking.undo!(stringsOf(reply)));
    this.#isReturning = true;
    void this.#dependencies.followedCalls.putBack(undos.reverse(), database).then(() => {
      this.#isReturning = false;
      this.balanceSoon();
    });
  }

  #register(owner: Waiter): void {
    const withdraw = this.#dependencies.registrations.register(this.command, {
      startMs: owner.startMs,
      onEnd: (end) => this.#endRegistration(registration, end),
      countExtraWaiters: () =>
        registration === this.#standing.at(-1) ? this.#waiters.size - this.#attemptCount : 0,
    });
    const registration: Attempt = { owner, isNonBlocking: false, ticket: 0, withdraw };
    this.#standing.push(registration);
  }

  #endRegistration(registration: Attempt, end: RegistrationEnd): void {
    if (!this.#ending.delete(registration)) {
      this.#standing = this.#standing.filter((each) => each !== registration);
    }
    if (end === 'empty') this.#emptyTicket = Math.max(this.#emptyTicket, registration.ticket);
    else if (end === 'declined' && this.#phase === 'registering') this.#phase = 'polling';
    else if (typeof end === 'object') this.#handOut(end.reply, registration);
    this.balanceSoon();
  }

  #startNonBlocking(): void {
    const { database, version, commands } = this.command;
    const { replies, withdraw } = this.#dependencies.followedCalls.start({ commands, version }, database);
    const [oldest] = this.#waiters;
    const owner = this.#waiters.values().find(({ ticket }) => ticket > this.#emptyTicket) ?? oldest!;
    const attempt: Attempt = { owner, isNonBlocking: true, ticket: this.#ticketCount, withdraw };
    this.#ending.add(attempt);
    const end = (handle: () => void): void => {
      this.#ending.delete(attempt);
      handle();
      this.balanceSoon();
    };
    replies.then(
      (given) => end(() => this.#endNonBlocking(attempt, given)),
      (error: unknown) => end(() => this.#failNonBlocking(attempt, error)),
    );
  }

  #endNonBlocking(attempt: Attempt, [reply, ...furtherReplies]: readonly Reply[]): void {
    if (!isNil(reply!)) {
      this.#nonBlockingMax = Math.min(this.#nonBlockingMax + 1, ATTEMPTS_MAX);
      return this.#handOut(reply!, attempt);
    }
    this.#emptyTicket = Math.max(this.#emptyTicket, attempt.ticket);
    if (!this.command.isFirstAttempt) return this.#pause();
    if (attempt.owner.isExpired || !this.#waiters.delete(attempt.owner)) return;
    this.#host.readmit(attempt.owner, this.command, furtherReplies);
  }

  /** Only a permanent error reaches the client. After any other, it stays blocked. */
  #failNonBlocking({ owner }: Attempt, error: unknown): void {
    if (isRefusal(error) && this.#waiters.has(owner)) return owner.reject(error);
    if (lacksSpace(error)) {
      this.#dependencies.warn(
        `a blocked command waits, because its pop has failed with the error ${error.code}`,
      );
    }
    this.#pause();
  }

  #handOut(reply: Reply, { owner }: Attempt): void {
    if (isErrorReply(reply)) {
      // As in Redis, a waiting client stays blocked if its only key changes type. A new one gets WRONGTYPE.
      const hasWaited =
        owner.ticket <= this.#emptyTicket || (!this.command.dequeues && !this.command.isFirstAttempt);
      const isIgnored =
        hasWaited &&
        this.command.isShared &&
        this.command.keys.length === 1 &&
        reply.error.startsWith('WRONGTYPE');
      return isIgnored || !this.#waiters.has(owner) ? this.#pause() : owner.resolve(reply);
    }
    if (!this.command.dequeues) return this.#waiters.forEach((waiter) => waiter.resolve(reply));
    const [oldest] = this.#waiters;
    this.#servedCount += 1;
    if (oldest !== undefined) oldest.resolve(reply);
    else if (this.command.isShared) this.#undelivered.push(reply);
  }

  #pause(): void {
    if (this.#phase === 'pausing') return;
    this.#phase = 'pausing';
    this.#nonBlockingMax = 1;
    this.#pauseTimer = this.#dependencies.clock.setTimer(this.#host.pauseMs, () => {
      this.#phase = this.command.isFirstAttempt ? 'polling' : 'registering';
      this.balanceSoon();
    });
  }
}
