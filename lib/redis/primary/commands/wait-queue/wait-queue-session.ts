/**
 * The primary's state for one gateway: its registered waiters (blocked commands), and the long poll that
 * waits for their outcomes. redis/protocol/wait-queue-document.ts defines the messages.
 */
import { Broadcast } from '../../../../base/async/broadcast.ts';
import { KIB } from '../../../../base/limits.ts';
import type { Clock, Timer } from '../../../../env/time/clock.ts';
import { POLL_HOLD_MS, SESSION_LIFE_MS } from '../../../protocol/wait-queue-document.ts';
import type { PollWrite } from '../redis-write.ts';
import type { RedisOutcome } from '../redis-call.ts';
import type { RegisteredWaiter, WaiterSession } from './registered-waiter.ts';

export type NamedOutcome = readonly [id: string, outcome: RedisOutcome];

/** Once a response exceeds this size, the remaining outcomes wait for the next poll. */
const ANSWER_BYTES = 256 * KIB;
/** Waiters whose ages differ by less than this, which may be network jitter, keep their order of arrival. */
const JITTER_MS = 50;
/** A poll proves for this long that its gateway is alive, unless its connection closes. */
const ALIVE_MS = 100;
/** The next poll is overdue this long after a response. */
const NEXT_POLL_TIMEOUT_MS = 500;

export class WaitQueueSession implements WaiterSession {
  /** The unfinished waiters, by id. */
  readonly waiters = new Map<string, RegisteredWaiter>();
  isEnded = false;
  /** True if the gateway's next poll is overdue. */
  isUnresponsive = false;
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  readonly #outcomes: NamedOutcome[] = [];
  /** Fires when the next poll arrives or is overdue, and when the session ends. */
  readonly #changed = new Broadcast();
  #lastNumber = 0;
  #lastPollMs = -Infinity;
  #lastCaller: PollWrite['caller'] | undefined;
  #lifeTimer: Timer;
  #nextPollTimer: Timer | undefined;
  #youngestSinceMs = -Infinity;
  #answerHeldPoll: (() => void) | undefined;

  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#lifeTimer = clock.setTimer(SESSION_LIFE_MS, () => this.end());
  }

  /** Waits for all earlier polls, which may arrive out of order. Returns false if the session has ended. */
  async admitInOrder({ number, caller }: PollWrite): Promise<boolean> {
    while (!this.isEnded && number > this.#lastNumber + 1) await this.#changed.next();
    if (number <= this.#lastNumber) this.end();
    if (this.isEnded) return false;
    this.#lastNumber = number;
    this.#lastPollMs = this.#clock.monotonicMs();
    this.#lastCaller = caller;
    this.isUnresponsive = false;
    this.#nextPollTimer?.cancel();
    this.#lifeTimer.cancel();
    this.#lifeTimer = this.#clock.setTimer(SESSION_LIFE_MS, () => this.end());
    this.#changed.fire();
    return true;
  }

  /**
   * Resolves with true if the gateway was alive at about `monotonicMs`. An open connection does not prove
   * that: the gateway may be frozen, or dead behind a proxy. So if the latest poll is too old, this answers
   * it and waits for the next. It also waits if the connection of an answered poll has closed: either the
   * gateway has died, or a proxy uses each connection only once.
   */
  async wasAliveAt(monotonicMs: number): Promise<boolean> {
    while (this.#lastPollMs < monotonicMs - ALIVE_MS || this.#lastCaller!.isGone) {
      if (this.isUnresponsive || this.isEnded) return false;
      this.#answerHeldPoll?.();
      await this.#changed.next();
    }
    return true;
  }

  /** Estimates on this node's clock when a command began to block, from its wait in the gateway. */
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
   * Holds a poll until a waiter finishes, the gateway polls again, or `POLL_HOLD_MS` passes. If the poll's
   * connection closes meanwhile, the session ends.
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
   * Drops the session's waiters, which the gateway then registers in a new session. An element that was
   * already popped is not lost, because the reply is in the idempotency record.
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
