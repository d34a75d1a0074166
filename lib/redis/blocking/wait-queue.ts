/**
 * The queue of this gateway's clients (*waiters*) that are blocked on the same command.
 *
 * The queue gets replies through *attempts*. An attempt is normally a registration on the primary. If the
 * primary declines it, the gateway polls by running the command without blocking. Attempts belong to the
 * queue, and each popped element goes to the oldest waiter. So a few registrations serve any number of
 * waiters, and most timeouts need no request to the primary.
 *
 * The queue cycles through three phases: it registers until the primary declines, then makes non-blocking
 * attempts until one finds nothing, then pauses.
 *
 * Each waiter gets a sequence number, its *ticket*. Tickets tell which waiters had already arrived when the
 * keys were last found empty.
 */
import type { Clock, Timer } from '../../env/time/clock.ts';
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
   * Returns true if this queue must not pop yet. Another wait queue may have popped from the same key for a
   * client that has left. That element must be pushed back first, so that the elements stay in order.
   */
  isHeldUp(waitQueue: WaitQueue): boolean;
  /**
   * Called after each pass of `WaitQueue.balanceSoon`, which answers clients and starts or cancels pops. The
   * host can then drop a finished queue, and resume other queues that had to wait for this one.
   */
  noteBalanced(waitQueue: WaitQueue): void;
  /**
   * Each client's XREAD first runs separately, to resolve arguments such as `$`. If it finds nothing, this
   * method moves the client to the queue of all clients that are blocked on the same resolved command.
   */
  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void;
}

interface Attempt {
  /**
   * The blocked client for which this pop was started. The primary serves blocking pops in the order in which
   * their owners arrived. An error goes to the owner, but a popped element goes to the oldest client.
   */
  readonly owner: Waiter;
  readonly isNonBlocking: boolean;
  /**
   * The sequence number of the newest blocked client when this pop was started or, for a blocking pop,
   * cancelled. If the pop finds no element, the keys were empty after that client arrived. That client and
   * all older ones may then get nil when they time out.
   */
  ticket: number;
  withdraw(): void;
}

/**
 * However many clients wait, a queue normally keeps at most this many blocking pops open on the primary. This
 * is the limit's lowest value: it grows while the primary delivers many elements at once.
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
   * The pop requests that will finish soon: non-blocking pops, and blocking pops that are being cancelled on
   * the primary.
   */
  readonly #ending = new Set<Attempt>();
  /** Popped elements that no client was left to receive, in the order in which they were popped. */
  readonly #undelivered: Reply[] = [];
  #isReturning = false;
  /**
   * True if the gateway is shutting down, and this queue's XREADGROUP client only waits for the result of the
   * request in flight (see `drain`).
   */
  #isDraining = false;
  #phase: 'registering' | 'polling' | 'pausing';
  #pauseTimer: Timer | undefined;
  #ticketCount = 0;
  /**
   * The sequence number of the newest blocked client that had arrived when the keys were last found empty.
   * Clients up to this number may get a nil reply when they time out.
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

  /** True while an element may have been popped with no client to receive it, and is not pushed back yet. */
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
   * Schedules a pass that answers timed-out clients, and starts or cancels pop requests to match the number
   * of clients that are still blocked. The pass runs in a microtask, so that it runs only once if the primary
   * delivers many results in one response.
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
   * Replies nil to blocked clients that have timed out, on two conditions:
   * - The keys were found empty after the client arrived. Otherwise nil could be the wrong reply.
   * - Each pop in flight still has a client left to receive its element.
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
   * Cancels blocking pops on the primary that no client needs any more.
   *
   * A timed-out client may get nil only once the keys are known to be empty. If a client is waiting for that,
   * at least one pop is cancelled, because the primary then reports whether the pop has found anything.
   */
  #withdrawAttempts(): void {
    const surplus = this.#standing.length - (this.#waiters.size - this.#expired.size);
    const needsEmptyCheck = this.#expired.size > 0 && this.#ending.size === 0 && this.#standing.length > 0;
    for (let count = Math.max(surplus, Number(needsEmptyCheck)); count > 0; count -= 1) {
      // Prefer to cancel a pop whose client has timed out or is gone. If there is none, `findIndex` returns
      // -1, which makes `splice` remove the newest pop.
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
   * Handles a failed attempt to run the blocked command. After a failover, an outage or a full disk, the
   * client stays blocked.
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
