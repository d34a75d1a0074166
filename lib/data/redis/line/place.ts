import type { Blocking } from '../../../evaluator/commands/command.ts';
import type { Words } from '../../../evaluator/resp/words.ts';
import type { Transaction } from '../../../evaluator/run/evaluate.ts';
import type { DeclineReason } from '../../../protocol/redis-document.ts';
import type { PlaceWrite } from '../../write-api.ts';
import { RedisCall } from '../redis-call.ts';

/** What a registered waiter needs from the `LineSession` of its gateway. */
export interface PlaceSession {
  readonly isUnresponsive: boolean;
  sinceMsOf(waitedMs: number): number;
  wasAliveAt(monotonicMs: number): Promise<boolean>;
}

/**
 * A blocked command, such as BRPOP, that a gateway has registered on the primary. Unlike an ordinary call, it
 * may be evaluated in many batches before it gets a reply.
 */
export class Place extends RedisCall {
  readonly blocking: Blocking;
  /** The stored keys that the command waits for. */
  readonly lineKeys: readonly string[];
  /** The monotonic time at which the command began to wait. */
  readonly sinceMs: number;
  /** A due place waits for a round of its own. Any place may also join the round of a call on its keys. */
  isDue = false;
  isInRound = false;
  /** Rounds skip a suspended place until its gateway polls again. It keeps its position in the lines. */
  isSuspended = false;
  /** The number of blocked clients that this registration represents, as last reported by its gateway. */
  waiterCount = 1;
  /** True once a round has left the place without a reply. */
  hasWaited = false;
  /** True if the place has to look at its keys in its present round, until it has done so. */
  owesLook = false;
  /** This is set if the place has to end without a reply, as soon as no round can give it one. */
  ending: DeclineReason | 'withdrawn' | undefined;
  readonly #session: PlaceSession;

  constructor(
    { write, isRepeated, waitedMs }: PlaceWrite,
    command: Transaction,
    blocking: Blocking,
    session: PlaceSession,
  ) {
    super(write, [command]);
    this.blocking = blocking;
    this.lineKeys = [...new Set(blocking.keys)].map((key) => this.layout.storedKey(key));
    this.sinceMs = session.sinceMsOf(waitedMs);
    this.#session = session;
    this.mayHaveRecord = isRepeated;
  }

  /**
   * Prepares the command for evaluation in a batch. @param keys the keys from which it may pop in that batch.
   */
  enterRound(keys: Words): void {
    // A new waiter is tried once even if it is already withdrawn. Otherwise a command with a short timeout
    // could return nil although its list has elements.
    const takesNothing = this.ending !== undefined && (this.ending !== 'withdrawn' || this.mayHaveRecord);
    const dueLook = this.hasWaited ? 'again' : 'first';
    const look = this.isDue && !takesNothing ? dueLook : 'none';
    const type = this.blocking.delivers ? undefined : this.blocking.type;
    const wait = { type, keys: takesNothing ? [] : keys, look } as const;
    this.transactions = [{ ...this.transactions[0]!, wait }];
    this.owesLook = this.isDue;
    this.isDue = false;
    this.isInRound = true;
  }

  /**
   * Suspends the waiter if it would pop an element for an unresponsive gateway. Returns true if it is
   * suspended.
   */
  suspendIfUnresponsive(): boolean {
    return (this.isSuspended ||= this.#takes && this.#session.isUnresponsive);
  }

  /**
   * Resolves with false if the command would pop an element for a gateway that may have died before this
   * time.
   */
  async mayBeServedAt(monotonicMs: number): Promise<boolean> {
    return !this.#takes || this.#session.wasAliveAt(monotonicMs);
  }

  /**
   * Notes that the waiter stays blocked: there is no element for it, and no idempotency record of an earlier
   * pop.
   */
  noteWaiting(): void {
    this.hasWaited = true;
    this.owesLook = this.mayHaveRecord = false;
  }

  get #takes(): boolean {
    return this.blocking.undo !== undefined || this.blocking.delivers === true;
  }
}
