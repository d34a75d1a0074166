/**
 * The queue of this gateway's clients (*waiters*) that are blocked on the same command, such as `BRPOP jobs`.
 *
 * The queue asks for elements on behalf of all its waiters, and gives each element to the oldest one. So a
 * few requests (*attempts*) serve any number of waiters, and most waiters can time out without a request to
 * the primary.
 *
 * Normally the queue sends the command to the primary, where it blocks until an element arrives. If the
 * primary declines that, the queue pops without blocking until the keys are empty. It then pauses, and tries
 * the primary again.
 *
 * Even `BRPOP jobs 0.001` should get nil only if the list was found empty after the command arrived. So the
 * queue numbers its waiters in order of arrival (*tickets*). When a request finds the keys empty, the numbers
 * tell which waiters arrived before that request, and may therefore get nil.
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
  /**
   * The polling interval: how long the gateway waits before it tries a blocked command again after finding no
   * element.
   */
  readonly pauseMs: number;
  /**
   * If a client disconnects during `BRPOP jobs 0`, the gateway pushes back any job that was popped for it.
   * Until then, other clients must not pop from `jobs`, or they would get the jobs out of order. Returns true
   * if the clients in `waitQueue` must wait for this reason, because of a client in another wait queue.
   */
  isHeldUp(waitQueue: WaitQueue): boolean;
  /**
   * A wait queue calls this after it has adjusted its requests to the primary, for example because a client
   * has blocked or left. The gateway removes the queue if it has no work left. If other queues were waiting
   * for this one to push back a popped element, the gateway checks whether they can resume.
   */
  noteBalanced(waitQueue: WaitQueue): void;
  /**
   * Clients that wait for the same stream entries share a wait queue, and so one request to the primary. A
   * client with `XREAD BLOCK 0 STREAMS s $` must first read alone, to learn which id `$` stands for. If that
   * read finds no entries, this method moves the client into the shared queue for that id.
   */
  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void;
}

interface Attempt {
  /**
   * The blocked client for which the gateway started this pop. The pop's priority on the primary depends on
   * how long this client has waited. Only an error is returned to this particular client. A popped element
   * goes to the client that has waited longest, which may be another one.
   */
  readonly owner: Waiter;
  readonly isNonBlocking: boolean;
  /**
   * A client whose BRPOP times out may get nil only if the keys were found empty after it arrived. Clients
   * are numbered in order of arrival. If this pop finds nothing, that proves the keys empty for the clients
   * up to this number.
   *
   * It is the newest client's number at the time when the gateway asks for the pop's result: by sending a
   * non-blocking pop, or by cancelling a blocking one.
   */
  ticket: number;
  withdraw(): void;
}

/**
 * When many clients block on the same command, such as `BRPOP jobs 0`, the gateway sends only a limited
 * number of those pops to the primary at a time. The limit starts at this value, and never falls below it. It
 * rises, up to `ATTEMPTS_MAX`, when many pops return an element at once.
 */
const REGISTRATIONS_MIN = 16;
const ATTEMPTS_MAX = 256;

export class WaitQueue implements QueueOfWaiter {
  readonly command: BlockedCommand;
  readonly #dependencies: WaitQueueDependencies;
  readonly #host: WaitQueueHost;
  /** The oldest waiter comes first. */
  readonly #waiters = new Set<Waiter>();
  readonly #expired = new Set<Waiter>();
  /**
   * The requests that are blocked on the primary on behalf of this queue's clients, oldest first. All run the
   * same command, such as BRPOP.
   */
  #standing: Attempt[] = [];
  /**
   * The pop requests in flight that won't wait for an element to be pushed. They either were sent as
   * non-blocking pops, or the gateway has asked the primary to cancel them.
   */
  readonly #ending = new Set<Attempt>();
  /** Popped elements that no client was left to receive, in the order in which they were popped. */
  readonly #undelivered: Reply[] = [];
  #isReturning = false;
  /**
   * True if the gateway has begun to shut down while this queue's client was blocked in XREADGROUP. That
   * command can't be undone, so the client stays blocked until the primary has answered the request already
   * sent.
   */
  #isDraining = false;
  #phase: 'registering' | 'polling' | 'pausing';
  #pauseTimer: Timer | undefined;
  #ticketCount = 0;
  /**
   * Blocked clients are numbered in order of arrival. For clients up to this number, a pop has found the keys
   * empty since they arrived. So the gateway can reply nil at their timeout without checking the keys again.
   */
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

  /**
   * If a client disconnects while its BRPOP is in flight, the gateway may have to push the popped element
   * back. True while such a push is pending, or may still become necessary.
   */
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
   * Unblocks a client because the gateway is shutting down. A client that pops is released at once: if an
   * element still arrives for it, the gateway pushes it back. XREADGROUP can't be undone, so its client first
   * waits for the result of the request in flight.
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
   * Call this when the blocked clients or their pop requests have changed. Replies to the clients that have
   * timed out. Then starts or cancels pop requests, to match the number of clients that are still blocked.
   *
   * The work is deferred to a microtask, so that it is done only once for many calls in a row.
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
   * Replies nil to clients whose blocking command, such as BRPOP, has timed out. The reply is delayed while:
   * - The keys have not been checked since the client blocked. They may hold an element for it.
   * - As many pops are in flight as clients are blocked, or more. If the client left now, one of these pops
   *   could return an element that no client would receive.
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

  /**
   * Cancels blocking pops that the gateway has sent to the primary, in two cases:
   * - There are more pops than clients that still want an element.
   * - A client has timed out, and the gateway must confirm that the keys are empty before it replies nil.
   *   Cancelling one pop makes the primary report whether that pop has found an element.
   */
  #withdrawAttempts(): void {
    const surplus = this.#standing.length - (this.#waiters.size - this.#expired.size);
    const needsEmptyCheck = this.#expired.size > 0 && this.#ending.size === 0 && this.#standing.length > 0;
    for (let count = Math.max(surplus, Number(needsEmptyCheck)); count > 0; count -= 1) {
      // Choose which blocking pop to cancel. Prefer one whose client has timed out or no longer waits.
      // Otherwise `findIndex` returns -1, so `splice` takes the last pop, which is the newest.
      const index = this.#standing.findIndex(({ owner }) => owner.isExpired || !this.#waiters.has(owner));
      const registration = this.#standing.splice(index, 1)[0]!;
      registration.ticket = this.#ticketCount;
      this.#ending.add(registration);
      registration.withdraw();
    }
    if (this.#waiters.size > 0 && !this.#isDraining) return;
    for (const attempt of this.#ending) if (attempt.isNonBlocking) attempt.withdraw();
  }

  /**
   * Pushes back elements that were popped when no client was left to receive them. It waits until no pop is
   * in flight, so that the elements return in their original order.
   */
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

  /**
   * Handles an error that occurred while the gateway polled the keys of a blocked command, such as BRPOP. The
   * client receives only permanent errors. After a temporary one, such as an outage or a full disk, the
   * client stays blocked, and the gateway tries again later.
   */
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
      // Check whether the client was already blocked before this error. As in Redis, such a client stays
      // blocked if its only key changes type, whereas a newly arrived client gets the WRONGTYPE error.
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
