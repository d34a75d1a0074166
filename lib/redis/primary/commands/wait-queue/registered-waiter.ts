import { assert } from '../../../../base/errors.ts';
import type { Blocking } from '../../../evaluator/commands/command.ts';
import type { Argv } from '../../../evaluator/resp/argv.ts';
import type { Transaction } from '../../../evaluator/run/evaluate.ts';
import type { DeclineReason } from '../../../protocol/redis-document.ts';
import type { RegistrationWrite } from '../../../../services/write-api.ts';
import { RedisCall } from '../redis-call.ts';

/** What a blocked command (such as BRPOP) on the primary needs from the `WaitQueueSession` of its gateway. */
export interface WaiterSession {
  readonly isUnresponsive: boolean;
  sinceMsOf(waitedMs: number): number;
  wasAliveAt(monotonicMs: number): Promise<boolean>;
}

/**
 * Why a blocked command ends without a reply: the primary refuses to run the command, or its gateway has
 * cancelled it.
 */
type CancelReason = DeclineReason | 'withdrawn';

type State = 'idle' | 'scheduled' | 'running' | 'rescheduled';
type StateEvent = 'wake' | 'start' | 'finish';

const TRANSITIONS: Readonly<Record<State, Partial<Record<StateEvent, State>>>> = {
  // The blocked command waits for one of its keys to change. It can also go straight to `running`: when an
  // LPUSH to its key arrives, a blocked BRPOP is evaluated in the same batch as the LPUSH.
  idle: { wake: 'scheduled', start: 'running' },
  // The blocked command is queued in the scheduler, and will be evaluated in an upcoming batch.
  scheduled: { start: 'running' },
  // The blocked command is being evaluated as part of a batch.
  running: { wake: 'rescheduled', finish: 'idle' },
  // The blocked command is being evaluated, and one of its keys may have changed since the evaluation began.
  // So the command is already queued to be evaluated again.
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
   * True while the primary skips this blocked command, such as BRPOP, because its gateway is unresponsive and
   * a popped element could be lost. The flag is cleared when the gateway asks for results again. It is
   * separate from `#state`, because a suspended command can still change state.
   */
  #isSuspended = false;
  #cancelReason: CancelReason | undefined;
  /** True once the command has found no element and blocked. */
  #hasWaited = false;
  /**
   * True if the primary has begun to check this blocked command's keys for an element, and has not yet found
   * them empty. If the check fails midway, the flag stays set, so the primary tries again. Otherwise a BRPOP
   * could stay blocked although its list has an element.
   */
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

  /**
   * True while the blocked command is skipped because its gateway has stopped polling. The command keeps its
   * position in the wait queues of its keys.
   */
  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /**
   * True if the primary must run this blocked command (such as BRPOP) again now, instead of waiting for a
   * push. There are two cases:
   * - The last attempt failed before it had checked the keys, so an element may be waiting there.
   * - An earlier attempt may have popped an element without the client getting it. The retry finds that
   *   attempt's stored reply.
   */
  get needsRetry(): boolean {
    return !this.isAnswered && (this.#isCheckPending || this.mayHaveRecord);
  }

  /**
   * The number of blocked clients that this waiter represents, as last reported by their gateway. A gateway
   * may register one waiter for several clients that have sent the same command.
   */
  get waiterCount(): number {
    return this.#waiterCount;
  }

  noteWaiterCount(count: number): void {
    this.#waiterCount = count;
  }

  /**
   * Marks the blocked command as due to run, for example after a push to its list. If this returns true, the
   * caller must add the command to the scheduler's queue. Returns false if the command is already queued or
   * answered, or if its gateway is unresponsive.
   */
  wake(): boolean {
    if (this.isScheduled || this.#isSuspended || this.isAnswered) return false;
    this.#transition('wake');
    return true;
  }

  /**
   * Prepares this blocked command to be tried together with a batch of other commands. For example, a BRPOP
   * joins the batch of the LPUSH that unblocks it.
   * @param keys those of the command's keys from which it may pop in this batch.
   */
  enterBatch(keys: Argv): void {
    // A new blocking command is tried once even if its gateway has already cancelled it. Otherwise a command
    // with a short timeout could return nil although its list has elements.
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

  /**
   * Requests that the blocked command end without a result. An evaluation that is already running or
   * scheduled finishes first. If it pops an element, the command returns that element despite the request.
   */
  cancel(reason: CancelReason): void {
    this.#cancelReason ??= reason;
    this.#endIfCancelled();
  }

  resume(): void {
    this.#isSuspended = false;
  }

  /**
   * Suspends the blocked command if it would pop an element for an unresponsive gateway, where the element
   * could be lost. Returns true if the command is suspended.
   */
  suspendIfUnresponsive(): boolean {
    return (this.#isSuspended ||= this.#dequeues && this.#session.isUnresponsive);
  }

  /**
   * Resolves with true if the primary can serve this blocked command without losing an element. If it ran a
   * BRPOP for a dead gateway, no client would get the element. So this method checks that the gateway was
   * alive at about `monotonicMs`. A command that only reads, such as XREAD, needs no check.
   */
  async mayBeServedAt(monotonicMs: number): Promise<boolean> {
    return !this.#dequeues || this.#session.wasAliveAt(monotonicMs);
  }

  /**
   * Call this when the primary has tried a blocking command, such as BRPOP, and the command must keep
   * waiting. If an earlier attempt had popped an element, this attempt would have found its stored reply. So
   * there is no such reply, and the next attempt can skip the lookup.
   */
  noteWaiting(): void {
    this.#hasWaited = true;
    this.#isCheckPending = this.mayHaveRecord = false;
  }

  /**
   * Call this when an error leaves it unknown whether the command's pop was committed. Running the command
   * again could pop a second element. So the next attempt first checks whether the primary has stored a reply
   * for the command (its idempotency record).
   */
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
