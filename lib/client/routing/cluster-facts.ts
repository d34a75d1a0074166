/** Remembers what a client needs from a node's status, and asks again when that is ten seconds old. */
import { CodedError } from '../../base/coded-error.ts';
import { RUNTIME_TIMERS } from '../time/timers.ts';

export interface StatusFacts {
  readonly timeMs?: number;
  readonly failover?: { readonly isPaused: boolean } | null;
}

interface Sample extends StatusFacts {
  readonly askedMs: number;
}

const AGE_MS_MAX = 10_000;
/** A slower answer, as on a new connection or during a failover, gives a poor time. The client then asks again. */
const PROMPT_MS = 10;
const ATTEMPTS_MAX = 3;

export class ClusterFacts {
  readonly #ask: () => Promise<StatusFacts>;
  #latest: Sample | undefined;
  #sampling: Promise<Sample> | undefined;

  constructor(ask: () => Promise<StatusFacts>) {
    this.#ask = ask;
  }

  /** The result is ahead by up to one round trip, so no key seems to have more time left than it has. */
  async nowMs(): Promise<number> {
    const { timeMs, askedMs } = await this.#recent();
    if (timeMs === undefined) {
      this.#latest = undefined;
      throw new CodedError('not-ready', 'the node tells no time: it has no data yet, or is older than 0.23');
    }
    return Math.ceil(timeMs + RUNTIME_TIMERS.monotonicMs() - askedMs);
  }

  async failsOverByItself(): Promise<boolean> {
    return (await this.#recent()).failover?.isPaused === false;
  }

  async #recent(): Promise<Sample> {
    if (this.#latest === undefined || RUNTIME_TIMERS.monotonicMs() - this.#latest.askedMs > AGE_MS_MAX) {
      this.#sampling ??= this.#sample().finally(() => (this.#sampling = undefined));
      this.#latest = await this.#sampling;
    }
    return this.#latest;
  }

  async #sample(): Promise<Sample> {
    for (let attempt = 1; ; attempt += 1) {
      const askedMs = RUNTIME_TIMERS.monotonicMs();
      const facts = await this.#ask();
      const isPrompt = RUNTIME_TIMERS.monotonicMs() - askedMs <= PROMPT_MS;
      if (isPrompt || attempt === ATTEMPTS_MAX) return { ...facts, askedMs };
    }
  }
}
