/**
 * Registers this gateway's blocked commands on the primary, through one *session* of long polls
 * (protocol/wait-queue-document.ts).
 *
 * If any poll fails, the gateway opens a new session and sends its registrations again. A registration that
 * was sent may have popped an element, so the gateway keeps it until a primary reports its outcome.
 */
import { messageOf, refusalOf } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { GatewayClient } from '../../client/gateway-client.ts';
import { sleep } from '../../env/time/clock.ts';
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
 * How a registration has ended, if not with a reply:
 * - `empty`: it was withdrawn, and the keys were empty at that time.
 * - `lapsed`: it ended without showing whether the keys are empty.
 * - `declined`: the gateway has to poll with non-blocking attempts instead.
 */
export type RegistrationEnd = { readonly reply: Reply } | 'empty' | 'lapsed' | 'declined';

/**
 * A registration is a blocked command that the gateway has sent to the primary to wait there. This interface
 * links it to the gateway's queue of clients that wait for the result.
 */
export interface RegistrationOwner {
  readonly startMs: number;
  /**
   * Called exactly once, and always asynchronously, when the blocked command stops waiting on the primary.
   */
  readonly onEnd: (end: RegistrationEnd) => void;
  /**
   * Returns how many more clients are blocked on the same command in the gateway without being registered on
   * the primary themselves.
   */
  readonly countExtraWaiters: () => number;
}

interface Registration extends RegistrationOwner {
  readonly id: string;
  readonly dequeues: boolean;
  request?: RedisRequest;
  /**
   * How often the blocked command was sent to a primary. It is sent again whenever polling restarts, as after
   * a failure.
   */
  sentCount: number;
  isWithdrawn: boolean;
}

interface Session {
  /** Undefined until the primary has assigned an id. */
  readonly id: string | undefined;
  pollCount: number;
  unansweredCount: number;
}

/**
 * Limits the gateway's concurrent polls of the primary. Several are needed, because responses to earlier
 * polls may still be waiting for replication while the next long poll is open.
 */
const UNANSWERED_MAX = 4;
const POLL_BYTES = 128 * KIB;
/**
 * The size limit for a blocked command that is sent to the primary in a poll. JSON escaping can grow a
 * command sevenfold, and a poll must fit one request.
 */
const COMMAND_BYTES_MAX = 64 * KIB;
const RETRY_MS = 250;
/**
 * After a failed poll, the gateway registers no new blocked commands on the primary for this long. If the
 * cluster does not accept registrations at all, the longer back-off below applies.
 */
const AFTER_FAILURE_MS = 1_000;
const BACKOFF_MS = 10_000;
/**
 * The gateway drops the blocked commands that it has registered on the primary after this many consecutive
 * polls have failed while ordinary writes succeed. That happens if a proxy blocks the polls.
 */
const LONE_FAILURES_MAX = 5;

export class Registrations {
  readonly #dependencies: RegistrationDependencies;
  readonly #registrations = new Map<string, Registration>();
  /** The blocked commands that have not been sent to the primary in the current polling session. */
  #unsent = new Set<Registration>();
  #withdrawals: string[] = [];
  #session: Session = { id: undefined, pollCount: 0, unansweredCount: 0 };
  /**
   * The id of the previous session. The next session's first poll carries it, so that the primary ends that
   * session.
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
   * Ends the current session. Call this just before the node URLs change: the new URLs may belong to another
   * cluster, and the old cluster must stop popping elements for this gateway.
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
   * Builds the request that registers a command. Returns undefined if the gateway has to poll instead for
   * now.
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
    // A disconnected client's write to these keys may still be in flight, and must not be applied after a pop
    // that the client sends on a new connection. A pop that is registered on the primary would not wait for
    // the write, so poll with non-blocking pops, which do wait.
    if (dequeues && queue.hasAbandoned(database, keys)) return undefined;
    if (!(await cluster.primaryRoute.isOpen())) return undefined;
    const head = requestHeadOf(database, this.#dependencies, await cluster.allowsPages());
    const transaction = { commands: [argv], watched: [], seed: 0, respVersion: version };
    return { ...head, role: 'worker', transactions: [transaction] };
  }

  /** A template for polls. A poll has all fields of an ordinary request, so that older nodes can parse it. */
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
    // A null outcome confirms that the blocked command was cancelled. It proves that the keys are empty only
    // if the command was sent once, because the primary does not check the keys of a resent, cancelled
    // command.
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
   * Ends the polling session after a failure, and drops the blocked commands that can't have popped anything.
   * Polling is paused while `work` runs.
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
   * Asks for the outcome of each blocked command separately. This is for a primary of an older release, which
   * does not support polls for blocked commands, but can tell from its idempotency records whether a command
   * has popped an element.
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
      `blocked commands have lost their places, and maybe an element each: ${messageOf(error)}`,
    );
    for (const registration of this.#registrations.values()) this.#end(registration, 'declined');
  }
}
