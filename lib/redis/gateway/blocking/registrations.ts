/**
 * Sends this gateway's blocked commands (such as BRPOP) to the primary, where they wait for an element. Each
 * such command is a *registration*. The gateway sends registrations and receives their outcomes in a series
 * of long polls, called a *session* (redis/protocol/wait-queue-document.ts).
 *
 * If any poll fails, the gateway opens a new session and sends its registrations again. The primary may
 * already have popped an element for a registration, so the gateway keeps each one that it has sent until a
 * primary reports the outcome.
 */
import { messageOf, refusalOf } from '../../../base/errors.ts';
import { KIB } from '../../../base/limits.ts';
import type { GatewayClient } from '../../client/gateway-client.ts';
import { sleep } from '../../../env/time/clock.ts';
import { type Reply, isNil } from '../../evaluator/resp/reply.ts';
import { sizeOfArgv } from '../../evaluator/resp/argv.ts';
import {
  POLL_REGISTRATIONS_MAX,
  type RegistrationDocument,
  type RegistrationOutcome,
  type WaitQueueAnswer,
  type WaitQueuePoll,
  emptyPoll,
} from '../../protocol/wait-queue-document.ts';
import type { RedisRequest } from '../../protocol/redis-document.ts';
import type { GroupDependencies } from '../transactions/group-dependencies.ts';
import { requestHeadOf } from '../transactions/primary-run.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';
import type { BlockedCommand } from './blocked-command.ts';

export interface RegistrationDependencies extends GroupDependencies {
  readonly client: Pick<GatewayClient, 'newRegistrationId' | 'pollWaitQueues' | 'resolveRegistration'>;
  readonly queue: Pick<TransactionQueue, 'hasAbandoned'>;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/**
 * The result of sending a blocked command, such as BRPOP, to the primary to wait there:
 * - `{ reply }`: the primary has run the command.
 * - `empty`: the gateway cancelled the command while its keys were empty.
 * - `lapsed`: the command got no element, but that does not prove that its keys are empty. For example, the
 *   primary cancelled it without checking them.
 * - `declined`: the primary won't serve the command, so the gateway must poll the keys itself.
 */
export type RegistrationEnd = { readonly reply: Reply } | 'empty' | 'lapsed' | 'declined';

/**
 * When clients block on a command such as BRPOP, the gateway sends the command to the primary to wait there
 * (a *registration*). The code that manages those clients supplies this object, to learn how the wait ends.
 */
export interface RegistrationOwner {
  readonly startMs: number;
  /**
   * Called exactly once, and always asynchronously, when the blocked command stops waiting on the primary.
   */
  readonly onEnd: (end: RegistrationEnd) => void;
  /**
   * Returns how many blocked clients the primary can't see, so that it can include them in its statistics.
   * For example, if 100 clients wait in `BRPOP jobs 0`, the gateway may send only 16 of these commands to the
   * primary. The other 84 clients are the extra waiters.
   */
  readonly countExtraWaiters: () => number;
}

interface Registration extends RegistrationOwner {
  readonly id: string;
  readonly dequeues: boolean;
  request?: RedisRequest;
  /**
   * How many times the gateway has sent the blocked command to a primary. The gateway resends all its blocked
   * commands whenever it starts a new session of long polls, for example after a poll has failed.
   */
  sentCount: number;
  isWithdrawn: boolean;
}

interface Session {
  /**
   * The id under which the primary keeps this gateway's blocked commands from one long poll to the next. It
   * is undefined until the primary assigns it, in its response to the first poll.
   */
  readonly id: string | undefined;
  pollCount: number;
  unansweredCount: number;
}

/**
 * The gateway sends blocked commands, such as BRPOP, to the primary in long-polling requests. At most this
 * many requests are open at once. With only one, a new command could not be sent while the primary delays its
 * response to replicate a pop.
 */
const UNANSWERED_MAX = 4;
const POLL_BYTES = 128 * KIB;
/**
 * The gateway forwards a blocking command, such as BRPOP, to the primary only if it is at most this large.
 * The command must fit in one HTTP request even after JSON escaping, which can make it seven times larger.
 */
const COMMAND_BYTES_MAX = 64 * KIB;
const RETRY_MS = 250;
/**
 * Normally the gateway sends a blocking command such as BRPOP to the primary, to wait there for an element.
 * For this long after such a request fails, new commands wait in the gateway instead, which retries them
 * without blocking. If the primary has refused the request as invalid, the longer `BACKOFF_MS` applies.
 */
const AFTER_FAILURE_MS = 1_000;
const BACKOFF_MS = 10_000;
/**
 * The gateway gets the results of blocked commands, such as BRPOP, by long polling the primary. If this many
 * polls in a row fail although ordinary writes succeed, a proxy is probably blocking them. The gateway then
 * serves the blocked commands itself, by retrying them at intervals.
 */
const LONE_FAILURES_MAX = 5;

export class Registrations {
  readonly #dependencies: RegistrationDependencies;
  readonly #registrations = new Map<string, Registration>();
  /**
   * The blocked commands, such as BRPOP, that the gateway still has to send to the primary. When the gateway
   * opens a new session with the primary, it sends all its blocked commands again.
   */
  #unsent = new Set<Registration>();
  #withdrawals: string[] = [];
  #session: Session = { id: undefined, pollCount: 0, unansweredCount: 0 };
  /**
   * The primary keeps a gateway's blocked commands, such as BRPOP, in a session. This is the id of the
   * gateway's previous session. The gateway sends it when it opens a new one, so that the primary stops
   * popping elements for the old session.
   */
  #formerId = '';
  #backoffEndsMs = -Infinity;
  #loneFailureCount = 0;
  #isRecovering = false;
  #isPollDue = false;

  constructor(dependencies: RegistrationDependencies) {
    this.#dependencies = dependencies;
  }

  /** Registers a blocked command on the primary, and returns a function that withdraws it. */
  register(command: BlockedCommand, { startMs, onEnd, countExtraWaiters }: RegistrationOwner): () => void {
    const id = this.#dependencies.client.newRegistrationId();
    const registration: Registration = {
      id,
      dequeues: command.dequeues,
      startMs,
      onEnd,
      countExtraWaiters,
      sentCount: 0,
      isWithdrawn: false,
    };
    void this.#requestOf(command)
      .catch(() => undefined)
      .then((request) => {
        if (request === undefined) return onEnd('declined');
        registration.request = request;
        this.#registrations.set(id, registration);
        this.#unsent.add(registration);
        this.#pollSoon();
      });
    return () => {
      registration.isWithdrawn = true;
      if (!this.#registrations.has(id) || this.#unsent.has(registration)) return;
      this.#withdrawals.push(id);
      this.#pollSoon();
    };
  }

  /**
   * Tells the primary to stop serving this gateway's blocked commands. Call this just before the gateway
   * switches to other node URLs: they may belong to another cluster, and elements that the old cluster went
   * on popping would reach no client.
   */
  leaveCluster(): void {
    const { id } = this.#session;
    if (id !== undefined && this.#registrations.size > 0) {
      this.#send(emptyPoll(id), this.#anyRequest).catch(() => {});
    }
    this.#backoffEndsMs = -Infinity;
    this.#beginSession(undefined);
  }

  /**
   * Builds the request that makes a blocked command wait on the primary. Returns undefined if the command
   * can't wait there now, in which case the gateway must keep trying its non-blocking form.
   */
  async #requestOf({
    argv,
    keys,
    dequeues,
    database,
    version,
  }: BlockedCommand): Promise<RedisRequest | undefined> {
    const { clock, cluster, queue } = this.#dependencies;
    if (clock.monotonicMs() < this.#backoffEndsMs || sizeOfArgv(argv) > COMMAND_BYTES_MAX) return undefined;
    // Suppose that a client sends LPUSH, disconnects before the reply, and sends BRPOP on a new connection.
    // The BRPOP must run after the LPUSH, but might reach the primary first. So while such a write is
    // pending, don't let the pop wait on the primary. The gateway instead tries non-blocking pops, which it
    // queues behind the write.
    if (dequeues && queue.hasAbandoned(database, keys)) return undefined;
    if (!(await cluster.primaryRoute.isOpen())) return undefined;
    const head = requestHeadOf(database, this.#dependencies, await cluster.allowsPages());
    const transaction = { commands: [argv], watched: [], seed: 0, respVersion: version };
    return { ...head, role: 'worker', transactions: [transaction] };
  }

  /**
   * Returns the request of one of the blocked commands, no matter which. The gateway uses it as a template
   * when it polls the primary for their results, because older nodes can parse a poll only if it has all the
   * fields of an ordinary `POST /redis` request.
   */
  get #anyRequest(): RedisRequest {
    return this.#registrations.values().next().value!.request!;
  }

  #pollSoon(): void {
    if (this.#isPollDue) return;
    this.#isPollDue = true;
    this.#dependencies.clock.defer(() => {
      this.#isPollDue = false;
      const { id, unansweredCount } = this.#session;
      const hasNews = id !== undefined && this.#unsent.size + this.#withdrawals.length > 0;
      if (this.#registrations.size === 0 || this.#isRecovering || this.#dependencies.closed.aborted) return;
      if (unansweredCount === 0 || (hasNews && unansweredCount < UNANSWERED_MAX)) {
        void this.#poll(this.#session);
      }
    });
  }

  async #poll(session: Session): Promise<void> {
    const poll = session.id === undefined ? emptyPoll(this.#formerId) : this.#nextPoll(session.id);
    session.unansweredCount += 1;
    try {
      const answer = await this.#send(poll, this.#anyRequest);
      if (session !== this.#session) return;
      session.unansweredCount -= 1;
      this.#loneFailureCount = 0;
      if (answer === undefined) await this.#recover(() => this.#resolveEach());
      else if (answer.session !== session.id) this.#beginSession(answer.session || undefined);
      else for (const [id, outcome] of answer.outcomes) this.#noteOutcome(id, outcome);
    } catch (error) {
      if (session === this.#session) await this.#recover(() => this.#noteFailure(error));
    }
    this.#pollSoon();
  }

  #nextPoll(session: string): WaitQueuePoll {
    const nowMs = this.#dependencies.clock.monotonicMs();
    const registrations: RegistrationDocument[] = [];
    let bytes = 0;
    for (const registration of this.#unsent) {
      if (registrations.length === POLL_REGISTRATIONS_MAX || bytes > POLL_BYTES) break;
      const { id, startMs, sentCount, isWithdrawn } = registration;
      const request = JSON.stringify(registration.request);
      registrations.push({ id, request, waitedMs: Math.round(nowMs - startMs), isRepeated: sentCount > 0 });
      if (isWithdrawn) this.#withdrawals.push(id);
      bytes += request.length;
      registration.sentCount += 1;
      this.#unsent.delete(registration);
    }
    if (this.#unsent.size > 0) this.#pollSoon();
    const number = (this.#session.pollCount += 1);
    const waiterCounts = [];
    for (const { id, countExtraWaiters } of this.#registrations.values()) {
      const count = countExtraWaiters();
      if (count > 0) waiterCounts.push({ id, count });
    }
    return {
      session,
      number,
      places: registrations,
      withdrawals: this.#withdrawals.splice(0),
      crowds: waiterCounts,
    };
  }

  #send(poll: WaitQueuePoll, request: RedisRequest): Promise<WaitQueueAnswer | undefined> {
    const { client, closed } = this.#dependencies;
    return client.pollWaitQueues(JSON.stringify({ ...request, transactions: [], line: poll }), {
      signal: closed,
    });
  }

  #beginSession(id: string | undefined): void {
    this.#formerId = this.#session.id ?? this.#formerId;
    this.#session = { id, pollCount: 0, unansweredCount: 0 };
    this.#unsent = new Set(this.#registrations.values());
    this.#withdrawals = [];
    this.#pollSoon();
  }

  #noteOutcome(id: string, outcome: RegistrationOutcome): void {
    const registration = this.#registrations.get(id);
    if (registration === undefined) return;
    // Null means that the primary has cancelled a blocked command, such as BLPOP, at the gateway's request.
    // Normally that proves that the command's lists were empty. But a command that was sent again may have
    // been cancelled before the primary checked the lists. Report that as `lapsed`: no element was popped,
    // but the lists may have some.
    if (outcome === null) return this.#end(registration, registration.sentCount > 1 ? 'lapsed' : 'empty');
    if ('results' in outcome) {
      const reply = outcome.results[0]![0]!;
      return this.#end(registration, isNil(reply) ? 'lapsed' : { reply });
    }
    if (outcome.declined === 'closed') this.#backOff(BACKOFF_MS);
    this.#end(registration, 'declined');
  }

  #end(registration: Registration, end: RegistrationEnd): void {
    this.#registrations.delete(registration.id);
    this.#unsent.delete(registration);
    registration.onEnd(end);
  }

  #backOff(durationMs: number): void {
    this.#backoffEndsMs = this.#dependencies.clock.monotonicMs() + durationMs;
  }

  /**
   * Called when the gateway has failed to get the results of blocked commands from the primary. It stops
   * asking for results until `work` has finished.
   *
   * A pop such as BLPOP that was already sent keeps waiting, because the primary may have popped an element
   * for it. The gateway takes over all other commands, since that can't lose an element: those not sent yet,
   * and pure reads such as XREAD.
   */
  async #recover(work: () => Promise<void>): Promise<void> {
    this.#isRecovering = true;
    this.#beginSession(undefined);
    for (const registration of this.#registrations.values()) {
      if (registration.sentCount === 0 || !registration.dequeues) this.#end(registration, 'declined');
    }
    await work();
    if (this.#registrations.size > 0) await sleep(this.#dependencies.clock, RETRY_MS);
    this.#isRecovering = false;
  }

  /**
   * Finds out which blocked commands, such as BRPOP, have already popped an element. The gateway normally
   * learns this by long polling, but a new primary may run an older release that does not support those
   * polls. This method sends one request for each command instead. The primary answers from the results that
   * it stores for retries (idempotency records).
   */
  async #resolveEach(): Promise<void> {
    const { client, closed } = this.#dependencies;
    this.#backOff(BACKOFF_MS);
    for (const { id, request, sentCount } of [...this.#registrations.values()]) {
      if (sentCount === 0) continue;
      const result = await client
        .resolveRegistration(id, JSON.stringify(request), { signal: closed })
        .catch(() => {});
      if (result !== undefined) this.#noteOutcome(id, result.answer);
    }
  }

  async #noteFailure(error: unknown): Promise<void> {
    this.#backOff(refusalOf(error) === 'request' ? BACKOFF_MS : AFTER_FAILURE_MS);
    if (this.#registrations.size === 0) return;
    this.#loneFailureCount = (await this.#dependencies.cluster.takesWrites())
      ? this.#loneFailureCount + 1
      : 0;
    if (this.#loneFailureCount < LONE_FAILURES_MAX) return;
    this.#dependencies.warn(
      `blocked commands have lost their registrations, and maybe an element each: ${messageOf(error)}`,
    );
    for (const registration of this.#registrations.values()) this.#end(registration, 'declined');
  }
}
