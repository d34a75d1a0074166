/**
 * Asks for read indexes. All waiting reads share one question at a time.
 *
 * A replica asks its upstream, which answers under its lease or passes the question on. So one question serves a whole
 * chain, and only its first node needs a route to the pair. After a failure, the replica turns to the next URL.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { PeerCalls } from '../../cluster/peers/peer-calls.ts';
import type { Environment } from '../../env/environment.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Instant, instantOf } from '../../env/time/instant.ts';
import { askReadIndex } from '../position-questions.ts';
import type { ReadIndex } from '../read-api.ts';

export interface Answer {
  /** Counts the questions, from 1. */
  readonly question: number;
  readonly askedAt: Instant;
  readonly index: ReadIndex;
}

export const ANSWER_TIMEOUT_MS = 2_000;
/** While no answer comes, reads check at this interval whether this node is in step again. */
export const POLL_INTERVAL_MS = 20;

export class ReadIndexQuestions {
  readonly #clock: Clock;
  readonly #calls: PeerCalls;
  /** Fires at each answer, and at each poll. */
  readonly #changes = new Broadcast();
  #count = 0;
  #failureCount = 0;
  #isAsking = false;
  #isPolling = false;
  #answer: Answer | undefined;

  constructor({ clock, transport }: Environment) {
    this.#clock = clock;
    this.#calls = new PeerCalls({ transport, clock });
  }

  /** The number of questions so far. A read needs the answer to one that was asked after it arrived. */
  get count(): number {
    return this.#count;
  }

  get latestAnswer(): Answer | undefined {
    return this.#answer;
  }

  /** Asks one of the nodes unless a question is open. Resolves at the next answer or poll. */
  async askAndWait(urls: readonly string[], signal?: AbortSignal): Promise<void> {
    if (urls.length > 0 && !this.#isAsking) void this.#ask(urls[this.#failureCount % urls.length]!);
    this.#poll();
    await this.#changes.next(signal);
  }

  async #ask(url: string): Promise<void> {
    this.#isAsking = true;
    const question = (this.#count += 1);
    const askedAt = instantOf(this.#clock);
    // Whatever the cause of a failure, the reads ask again at the next poll, until their wait is over.
    const index = await askReadIndex(this.#calls, url, ANSWER_TIMEOUT_MS).catch(() => undefined);
    this.#isAsking = false;
    if (index === undefined) {
      this.#failureCount += 1;
      return;
    }
    this.#answer = { question, askedAt, index };
    this.#changes.fire();
  }

  #poll(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#clock.setTimer(POLL_INTERVAL_MS, () => {
      this.#isPolling = false;
      this.#changes.fire();
    });
  }
}
