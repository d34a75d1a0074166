/**
 * The primary's state for one gateway: its registered waiters (blocked commands), and the long poll that
 * waits for their outcomes. redis/protocol/wait-queue-document.ts defines the messages.
 */
import { Broadcast } from '../../../../base/async/broadcast.ts';
import { KIB } from '../../../../base/limits.ts';
import type { Clock, Timer } from '../../../../env/time/clock.ts';
import { POLL_HOLD_MS, SESSION_LIFE_MS } from '../../../protocol/wait-queue-document.ts';
import type { PollWrite } from '../../../../services/write-api.ts';
import type { RedisOutcome } from '../redis-call.ts';
import type { RegisteredWaiter, WaiterSession } from './registered-waiter.ts';

export type NamedOutcome = readonly [id: string, outcome: RedisOutcome];

/**
 * A gateway fetches the results of its blocked commands, such as BLPOP, by long polling. Once a response
 * exceeds this size, the primary leaves the remaining results for the gateway's next request.
 */
const ANSWER_BYTES = 256 * KIB;
/**
 * The primary estimates when each command began to block, in order to serve the oldest first. Estimates that
 * differ by less than this may be network jitter, so such commands keep the order in which they reached the
 * primary.
 */
const JITTER_MS = 50;
/**
 * An element that is popped for a dead gateway would be lost, so the primary first checks that the gateway is
 * alive. If the gateway has asked for results within this time, it counts as alive without another round
 * trip.
 */
const ALIVE_MS = 100;
/**
 * A gateway long-polls the primary for the results of blocked commands, such as BRPOP. If its next request
 * does not arrive within this time after a response, the gateway may have crashed. The primary then pops no
 * elements for it until it hears from it again.
 */
const NEXT_POLL_TIMEOUT_MS = 500;

export class WaitQueueSession implements WaiterSession {
  /** The gateway's blocked commands that have not finished, by id. */
  readonly waiters = new Map<string, RegisteredWaiter>();
  isEnded = false;
  /**
   * A gateway fetches the results of its blocked commands, such as BRPOP, by long polling. True if it has not
   * sent its next request within `NEXT_POLL_TIMEOUT_MS`, and so may have died.
   */
  isUnresponsive = false;
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  readonly #outcomes: NamedOutcome[] = [];
  /**
   * Wakes the code that waits for the gateway's next long-poll request. Fires when that request arrives or is
   * overdue, and when the session ends.
   */
  readonly #changed = new Broadcast();
  #lastNumber = 0;
  #lastPollMs = -Infinity;
  #lifeTimer: Timer;
  #nextPollTimer: Timer | undefined;
  #youngestSinceMs = -Infinity;
  #answerHeldPoll: (() => void) | undefined;

  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#lifeTimer = clock.setTimer(SESSION_LIFE_MS, () => this.end());
  }

  /**
   * A gateway numbers its requests for the results of blocked commands, because they may reach the primary
   * out of order. Waits until all requests before `number` have arrived. Returns false if the gateway's
   * session has ended.
   */
  async takeTurn(number: number): Promise<boolean> {
    while (!this.isEnded && number > this.#lastNumber + 1) await this.#changed.next();
    if (number <= this.#lastNumber) this.end();
    if (this.isEnded) return false;
    this.#lastNumber = number;
    this.#lastPollMs = this.#clock.monotonicMs();
    this.isUnresponsive = false;
    this.#nextPollTimer?.cancel();
    this.#lifeTimer.cancel();
    this.#lifeTimer = this.#clock.setTimer(SESSION_LIFE_MS, () => this.end());
    this.#changed.fire();
    return true;
  }

  /**
   * Resolves with true if the gateway was alive at about `monotonicMs`. An open connection does not prove
   * that, because the gateway may be frozen, or dead behind a proxy.
   *
   * A live gateway keeps asking for the results of its blocked commands (long polling). A request that
   * arrived at `monotonicMs - ALIVE_MS` or later counts as proof. If the latest request is older, this method
   * answers it now, and waits to see whether the gateway sends another.
   */
  async wasAliveAt(monotonicMs: number): Promise<boolean> {
    while (this.#lastPollMs < monotonicMs - ALIVE_MS) {
      if (this.isUnresponsive || this.isEnded) return false;
      this.#answerHeldPoll?.();
      await this.#changed.next();
    }
    return true;
  }

  /**
   * Estimates when a command such as BRPOP began to block, on this node's clock. `waitedMs` is how long it
   * has already waited in its gateway.
   *
   * Network jitter can make a command seem slightly older than one that the gateway sent before it. If the
   * difference is below `JITTER_MS`, both get the same time, so that they are served in order of arrival.
   */
  sinceMsOf(waitedMs: number): number {
    const sinceMs = this.#clock.monotonicMs() - waitedMs;
    this.#youngestSinceMs = Math.max(this.#youngestSinceMs, sinceMs);
    return this.#youngestSinceMs - sinceMs < JITTER_MS ? this.#youngestSinceMs : sinceMs;
  }

  noteWaiterCounts(waiterCounts: PollWrite['crowds'] = []): void {
    const counts = new Map(waiterCounts.map(({ id, count }) => [id, count]));
    for (const [id, waiter] of this.waiters) waiter.noteWaiterCount(1 + (counts.get(id) ?? 0));
  }

  noteOutcome(id: string, outcome: RedisOutcome): void {
    this.waiters.delete(id);
    this.#outcomes.push([id, outcome]);
    this.#answerHeldPoll?.();
  }

  /**
   * Answers a gateway's long poll with the results of its blocked commands, such as BRPOP. If all are still
   * blocked, waits until one finishes, the gateway polls again, or `POLL_HOLD_MS` passes. If the poll's
   * connection closes meanwhile, the primary drops all of that gateway's blocked commands.
   */
  async nextOutcomes({ caller, number }: PollWrite): Promise<NamedOutcome[]> {
    this.#answerHeldPoll?.();
    if (caller.isGone) this.end();
    if (this.#outcomes.length === 0 && this.waiters.size > 0 && !this.isEnded) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = this.#clock.setTimer(POLL_HOLD_MS, resolve);
      const stopListening = caller.onGone(() => this.end());
      this.#answerHeldPoll = resolve;
      await promise;
      timer.cancel();
      stopListening();
    }
    if (number === this.#lastNumber && !this.isEnded) this.#expectNextPoll();
    let bytes = 0;
    const count = this.#outcomes.findIndex(([, { text }]) => (bytes += text.length) > ANSWER_BYTES) + 1;
    return this.#outcomes.splice(0, count || this.#outcomes.length);
  }

  /**
   * Ends a gateway's session on the primary, and drops the session's blocked commands, such as BRPOP. The
   * gateway sends them again in a new session. If a command has already popped an element, the element is not
   * lost: the primary has stored the reply, and returns it for the resent command.
   */
  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#nextPollTimer?.cancel();
    this.#lifeTimer.cancel();
    for (const waiter of this.waiters.values()) {
      waiter.resolve({ text: 'null', isRecorded: false, lsn: undefined });
    }
    this.#onEnd();
    this.#changed.fire();
    this.#answerHeldPoll?.();
  }

  #expectNextPoll(): void {
    this.#nextPollTimer = this.#clock.setTimer(NEXT_POLL_TIMEOUT_MS, () => {
      this.isUnresponsive = true;
      this.#changed.fire();
    });
  }
}
