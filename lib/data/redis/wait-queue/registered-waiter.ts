import { assert } from '../../../base/errors.ts';
import type { Blocking } from '../../../evaluator/commands/command.ts';
import type { Argv } from '../../../evaluator/resp/argv.ts';
import type { Transaction } from '../../../evaluator/run/evaluate.ts';
import type { DeclineReason } from '../../../protocol/redis-document.ts';
import type { RegistrationWrite } from '../../write-api.ts';
import { RedisCall } from '../redis-call.ts';

/** What a registered waiter needs from the `WaitQueueSession` of its gateway. */
export interface WaiterSession {
  readonly isUnresponsive: boolean;
  sinceMsOf(waitedMs: number): number;
  wasAliveAt(monotonicMs: number): Promise<boolean>;
}

/** Why a waiter should end without a reply: the primary declines it, or its gateway has withdrawn it. */
type CancelReason = DeclineReason | 'withdrawn';

type State = 'idle' | 'scheduled' | 'running' | 'rescheduled';
type StateEvent = 'wake' | 'start' | 'finish';

const TRANSITIONS: Readonly<Record<State, Partial<Record<StateEvent, State>>>> = {
  // Blocked until a key changes. It can start without being woken, by joining another call's batch.
  idle: { wake: 'scheduled', start: 'running' },
  // Queued in the scheduler for an evaluation batch.
  scheduled: { start: 'running' },
  // Part of a running batch.
  running: { wake: 'rescheduled', finish: 'idle' },
  // Part of a running batch, and already queued for another because it was woken in the meantime.
  rescheduled: { finish: 'scheduled' },
};

/**
 * A blocked command, such as BRPOP, that a gateway has registered on the primary. Unlike an ordinary call, it
 * may be evaluated in many batches before it gets a reply.
 */
export class RegisteredWaiter extends RedisCall {
  readonly blocking: Blocking;
  /** The stored keys that the command waits for. */
  readonly waitQueueKeys: readonly string[];
  /** The monotonic time at which the command began to wait. */
  readonly sinceMs: number;
  readonly #session: WaiterSession;
  #state: State = 'idle';
  /** Suspension is independent of the state: it begins during a batch, and the gateway's next poll ends it. */
  #isSuspended = false;
  #cancelReason: CancelReason | undefined;
  /** True once the command has found no element and blocked. */
  #hasWaited = false;
  /** True if the waiter was scheduled to check its keys, and its batch has not completed that check. */
  #isCheckPending = false;
  #waiterCount = 1;

  constructor(
    { write, isRepeated, waitedMs }: RegistrationWrite,
    command: Transaction,
    blocking: Blocking,
    session: WaiterSession,
  ) {
    super(write, [command]);
    this.blocking = blocking;
    this.waitQueueKeys = [...new Set(blocking.keys)].map((key) => this.layout.storedKey(key));
    this.sinceMs = session.sinceMsOf(waitedMs);
    this.#session = session;
    this.mayHaveRecord = isRepeated;
  }

  get isScheduled(): boolean {
    return this.#state === 'scheduled' || this.#state === 'rescheduled';
  }

  /** Batches skip a suspended waiter until its gateway polls again. It keeps its position in the queues. */
  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /** True if the waiter's last batch did not establish whether there is a reply for it. */
  get needsRetry(): boolean {
    return !this.isAnswered && (this.#isCheckPending || this.mayHaveRecord);
  }

  /** The number of blocked clients that this registration represents, as last reported by its gateway. */
  get waiterCount(): number {
    return this.#waiterCount;
  }

  noteWaiterCount(count: number): void {
    this.#waiterCount = count;
  }

  /** Requests an evaluation of the command. Returns true if the caller has to queue it in the scheduler. */
  wake(): boolean {
    if (this.isScheduled || this.#isSuspended || this.isAnswered) return false;
    this.#transition('wake');
    return true;
  }

  /**
   * Prepares the command for evaluation in a batch. @param keys the keys from which it may pop in that batch.
   */
  enterBatch(keys: Argv): void {
    // A new waiter is tried once even if it is already withdrawn. Otherwise a command with a short timeout
    // could return nil although its list has elements.
    const reason = this.#cancelReason;
    const dequeuesNothing = reason !== undefined && (reason !== 'withdrawn' || this.mayHaveRecord);
    const dueAttempt = this.#hasWaited ? 'again' : 'first';
    const attempt = this.isScheduled && !dequeuesNothing ? dueAttempt : 'none';
    const type = this.blocking.delivers ? undefined : this.blocking.type;
    const wait = { type, keys: dequeuesNothing ? [] : keys, attempt } as const;
    this.transactions = [{ ...this.transactions[0]!, wait }];
    this.#isCheckPending = this.isScheduled;
    this.#transition('start');
  }

  leaveRound(): void {
    this.#transition('finish');
    this.#endIfCancelled();
  }

  /** Ends the waiter without a reply. If an evaluation is running or scheduled, it may still get a reply. */
  cancel(reason: CancelReason): void {
    this.#cancelReason ??= reason;
    this.#endIfCancelled();
  }

  resume(): void {
    this.#isSuspended = false;
  }

  /**
   * Suspends the waiter if it would pop an element for an unresponsive gateway. Returns true if it is
   * suspended.
   */
  suspendIfUnresponsive(): boolean {
    return (this.#isSuspended ||= this.#dequeues && this.#session.isUnresponsive);
  }

  /**
   * Resolves with false if the command would pop an element for a gateway that may have died before this
   * time.
   */
  async mayBeServedAt(monotonicMs: number): Promise<boolean> {
    return !this.#dequeues || this.#session.wasAliveAt(monotonicMs);
  }

  /**
   * Notes that the waiter stays blocked: there is no element for it, and no idempotency record of an earlier
   * pop.
   */
  noteWaiting(): void {
    this.#hasWaited = true;
    this.#isCheckPending = this.mayHaveRecord = false;
  }

  /** Notes that a failed batch may have committed this pop, so an idempotency record may exist. */
  noteInDoubt(): void {
    this.mayHaveRecord = true;
  }

  #transition(event: StateEvent): void {
    const next = TRANSITIONS[this.#state][event];
    assert(next !== undefined, 'a registered waiter makes only valid transitions');
    this.#state = next;
  }

  #endIfCancelled(): void {
    const reason = this.#cancelReason;
    if (reason === undefined || this.#state !== 'idle' || this.#isSuspended || this.mayHaveRecord) return;
    const text = JSON.stringify(reason === 'withdrawn' ? null : { declined: reason });
    this.resolve({ text, isRecorded: false, lsn: undefined });
  }

  get #dequeues(): boolean {
    return this.blocking.undo !== undefined || this.blocking.delivers === true;
  }
}
