/** The places of one gateway, and the poll that waits for their outcomes. protocol/line-document.ts has the messages. */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { KIB } from '../../../base/limits.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import { POLL_HOLD_MS, SESSION_LIFE_MS } from '../../../protocol/line-document.ts';
import type { PollWrite } from '../../write-api.ts';
import type { RedisOutcome } from '../redis-call.ts';
import type { Place, PlaceSession } from './place.ts';

export type NamedOutcome = readonly [id: string, outcome: RedisOutcome];

/** An answer takes no further outcome beyond this size. */
const ANSWER_BYTES = 256 * KIB;
/** A place that seems older than an earlier one by less than this comes behind it. */
const JITTER_MS = 50;
/** A poll counts as proof that its gateway is alive for this long. So a busy queue needs no extra round trip. */
const ALIVE_MS = 100;
/** A gateway polls again as soon as it has an answer. It counts as unresponsive if that takes longer than this. */
const NEXT_POLL_TIMEOUT_MS = 500;

export class LineSession implements PlaceSession {
  /** The places without an outcome, by their ids. */
  readonly places = new Map<string, Place>();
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

  /** Waits for the polls that this one has overtaken on their way. Returns false if the session has ended. */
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
   * Resolves with true if the gateway has polled shortly before this time, or since. An open connection proves
   * nothing: a proxy or a frozen process keeps it open. So this method may answer the held poll, and wait for the next.
   */
  async wasAliveAt(monotonicMs: number): Promise<boolean> {
    while (this.#lastPollMs < monotonicMs - ALIVE_MS) {
      if (this.isUnresponsive || this.isEnded) return false;
      this.#answerHeldPoll?.();
      await this.#changed.next();
    }
    return true;
  }

  /** Returns when a new place has begun to wait. The polls take different times, which must not swap two places. */
  sinceMsOf(waitedMs: number): number {
    const sinceMs = this.#clock.monotonicMs() - waitedMs;
    this.#youngestSinceMs = Math.max(this.#youngestSinceMs, sinceMs);
    return this.#youngestSinceMs - sinceMs < JITTER_MS ? this.#youngestSinceMs : sinceMs;
  }

  noteCrowds(crowds: PollWrite['crowds'] = []): void {
    const counts = new Map(crowds.map(({ id, count }) => [id, count]));
    for (const [id, place] of this.places) place.waiterCount = 1 + (counts.get(id) ?? 0);
  }

  noteOutcome(id: string, outcome: RedisOutcome): void {
    this.places.delete(id);
    this.#outcomes.push([id, outcome]);
    this.#answerHeldPoll?.();
  }

  /** Holds a poll until there are outcomes, or the next poll has arrived. The session ends if its connection does. */
  async nextOutcomes({ caller, number }: PollWrite): Promise<NamedOutcome[]> {
    this.#answerHeldPoll?.();
    if (caller.isGone) this.end();
    if (this.#outcomes.length === 0 && this.places.size > 0 && !this.isEnded) {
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

  /** Drops the places. The gateway presents them again, and gets the outcomes of those that have a record. */
  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#nextPollTimer?.cancel();
    this.#lifeTimer.cancel();
    for (const place of this.places.values()) {
      place.resolve({ text: 'null', isRecorded: false, lsn: undefined });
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
