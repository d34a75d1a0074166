import type { Blocking } from '../../../evaluator/commands/command.ts';
import type { Words } from '../../../evaluator/resp/words.ts';
import type { Transaction } from '../../../evaluator/run/evaluate.ts';
import type { DeclineReason } from '../../../protocol/redis-document.ts';
import type { PlaceWrite } from '../../write-api.ts';
import { RedisCall } from '../redis-call.ts';

/** What a place needs from the `LineSession` of its gateway. */
export interface PlaceSession {
  readonly isUnresponsive: boolean;
  sinceMsOf(waitedMs: number): number;
  wasAliveAt(monotonicMs: number): Promise<boolean>;
}

/** A blocked command in the lines of its keys. It is a call that may pass through many rounds before it has an outcome. */
export class Place extends RedisCall {
  readonly blocking: Blocking;
  /** The stored keys in whose lines the place stands. */
  readonly lineKeys: readonly string[];
  /** The monotonic time at which the command has begun to wait. */
  readonly sinceMs: number;
  /** A due place waits for a round of its own. Any place may also join the round of a call on its keys. */
  isDue = false;
  isInRound = false;
  /** Rounds skip a suspended place until its gateway polls again. It keeps its position in the lines. */
  isSuspended = false;
  /** The number of blocked commands for which the place stands, as its gateway has last said. */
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

  /** @param keys the keys from which the round may serve this place. */
  enterRound(keys: Words): void {
    // The first look of a new place comes before its withdrawal, or a short wait would miss the jobs that are there.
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

  /** Returns true if the place is suspended. */
  suspendIfUnresponsive(): boolean {
    return (this.isSuspended ||= this.#takes && this.#session.isUnresponsive);
  }

  /** Resolves with false if the place would take an element for a gateway that may have died before this time. */
  async mayBeServedAt(monotonicMs: number): Promise<boolean> {
    return !this.#takes || this.#session.wasAliveAt(monotonicMs);
  }

  /** Notes that a round has found neither a record nor a reply for this place. */
  noteWaiting(): void {
    this.hasWaited = true;
    this.owesLook = this.mayHaveRecord = false;
  }

  get #takes(): boolean {
    return this.blocking.undo !== undefined || this.blocking.delivers === true;
  }
}
