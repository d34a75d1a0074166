/**
 * The primary's state for one gateway: its registered waiters (blocked commands), and the long poll that
 * waits for their outcomes. protocol/wait-queue-document.ts defines the messages.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { KIB } from '../../../base/limits.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import { POLL_HOLD_MS, SESSION_LIFE_MS } from '../../../protocol/wait-queue-document.ts';
import type { PollWrite } from '../../write-api.ts';
import type { RedisOutcome } from '../redis-call.ts';
import type { RegisteredWaiter, WaiterSession } from './registered-waiter.ts';

export type NamedOutcome = readonly [id: string, outcome: RedisOutcome];

/**
 * Once a poll's response exceeds this size, the remaining results of blocked commands wait for the next poll.
 */
const ANSWER_BYTES = 256 * KIB;
/**
 * The primary estimates when each command began to block, in order to serve the oldest first. Estimates that
 * differ by less than this may be network jitter, so such commands keep the order in which they reached the
 * primary.
 */
const JITTER_MS = 50;
/**
 * Before the primary pops an element for a gateway, it checks that the gateway is alive. A poll from the
 * gateway counts as proof for this long, so that frequent pops need no extra round trip.
 */
const ALIVE_MS = 100;
/**
 * A gateway polls again right after each response. It counts as unresponsive after this long without a poll.
 */
const NEXT_POLL_TIMEOUT_MS = 500;

export class WaitQueueSession implements WaiterSession {
  /** The gateway's blocked commands that have not finished, by id. */
  readonly waiters = new Map<string, RegisteredWaiter>();
  isEnded = false;
  /** True while the gateway's next poll is overdue. */
  isUnresponsive = false;
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  readonly #outcomes: NamedOutcome[] = [];
  /** Fires when a poll arrives or becomes overdue, and when the session ends. */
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
   * A gateway numbers its poll requests, which may reach the primary out of order. This delays poll `number`
   * until all earlier polls have arrived. Returns false if the gateway's session has ended.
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
   * Resolves with true if the gateway was still alive at about `monotonicMs`. The proof is a poll request
   * that arrives no earlier than `ALIVE_MS` before that time.
   *
   * An open connection is no proof, because the gateway may be frozen, or dead behind a proxy. So if the last
   * poll is too old, this method answers it now, and waits to see whether the gateway polls again.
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
   * Ends the gateway's session and drops its blocked commands, which the gateway then sends again in a new
   * session. An element that was popped but not yet delivered is not lost: the resent command gets the
   * original reply from its idempotency record.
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
