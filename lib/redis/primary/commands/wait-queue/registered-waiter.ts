import { assert } from '../../../../base/errors.ts';
import type { Blocking } from '../../../evaluator/commands/command.ts';
import type { Argv } from '../../../evaluator/resp/argv.ts';
import type { Transaction } from '../../../evaluator/run/evaluate.ts';
import type { DeclineReason } from '../../../protocol/redis-document.ts';
import type { RegistrationWrite } from '../redis-write.ts';
import { RedisCall } from '../redis-call.ts';

/** What a waiter needs from its gateway's `WaitQueueSession`. */
export interface WaiterSession {
  readonly isUnresponsive: boolean;
  sinceMsOf(waitedMs: number): number;
  wasAliveAt(monotonicMs: number): Promise<boolean>;
}

/** Why a waiter ends without a reply: the primary declines it, or its gateway has withdrawn it. */
type CancelReason = DeclineReason | 'withdrawn';

type State = 'idle' | 'scheduled' | 'running' | 'rescheduled';
type StateEvent = 'wake' | 'start' | 'finish';

const TRANSITIONS: Readonly<Record<State, Partial<Record<StateEvent, State>>>> = {
  // An idle waiter starts without being scheduled when it joins the batch of a push to its key.
  idle: { wake: 'scheduled', start: 'running' },
  scheduled: { start: 'running' },
  running: { wake: 'rescheduled', finish: 'idle' },
  // Running, and already scheduled again because a key may have changed meanwhile.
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
  /**
   * True while the waiter is skipped because its gateway is unresponsive. It keeps its place in the wait
   * queues, and can still change state. The gateway's next poll resumes it.
   */
  #isSuspended = false;
  #cancelReason: CancelReason | undefined;
  /** True once the command has found no element and blocked. */
  #hasWaited = false;
  /** True from the start of a scheduled attempt until it has found the keys empty. */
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

  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /**
   * True if the waiter must run again without waiting for a push: its last attempt failed before it had
   * checked the keys, or may have committed a pop whose reply is still undelivered.
   */
  get needsRetry(): boolean {
    return !this.isAnswered && (this.#isCheckPending || this.mayHaveRecord);
  }

  /** A gateway may register one waiter for several clients that sent the same command. This counts them. */
  get waiterCount(): number {
    return this.#waiterCount;
  }

  noteWaiterCount(count: number): void {
    this.#waiterCount = count;
  }

  /** Marks the waiter as due. If this returns true, the caller must add it to the scheduler. */
  wake(): boolean {
    if (this.isScheduled || this.#isSuspended || this.isAnswered) return false;
    this.#transition('wake');
    return true;
  }

  /** @param keys the keys from which the waiter may pop in this batch. */
  enterBatch(keys: Argv): void {
    // A new waiter is tried once even if it was withdrawn. Otherwise a command with a short timeout could
    // return nil although its list has elements.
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

  leaveBatch(): void {
    this.#transition('finish');
    this.#endIfCancelled();
  }

  /** Ends the waiter without a result, unless an attempt that is already running or scheduled serves it. */
  cancel(reason: CancelReason): void {
    this.#cancelReason ??= reason;
    this.#endIfCancelled();
  }

  resume(): void {
    this.#isSuspended = false;
  }

  /** Suspends the waiter if it would pop for an unresponsive gateway. Returns true if it is suspended. */
  suspendIfUnresponsive(): boolean {
    return (this.#isSuspended ||= this.#dequeues && this.#session.isUnresponsive);
  }

  /**
   * An element popped for a dead gateway would be lost, so a pop needs the gateway to have been alive at
   * about `monotonicMs`. A read, such as XREAD, needs no check.
   */
  async mayBeServedAt(monotonicMs: number): Promise<boolean> {
    return !this.#dequeues || this.#session.wasAliveAt(monotonicMs);
  }

  /** Notes an attempt that found neither an element nor an idempotency record. */
  noteWaiting(): void {
    this.#hasWaited = true;
    this.#isCheckPending = this.mayHaveRecord = false;
  }

  /** Notes that a pop may have committed. The next attempt looks for its record, so as not to pop twice. */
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
