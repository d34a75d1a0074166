import { countPauseMs } from '../../base/count-pause.ts';
import type { Clock } from '../../env/time/clock.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import type { Engine } from '../../storage/engine.ts';

/** Counts the keys from time to time, for the metrics and the status. */
export class KeyCensus {
  /** The number of keys at the last count. It is null before the first count, and after a failed count. */
  count: number | null = null;
  readonly #clock: Clock;
  #dueMs = 0;
  #countedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The time since the last count began, or null if there is no count. */
  get ageMs(): number | null {
    return this.count === null ? null : Math.round(this.#clock.monotonicMs() - this.#countedMs);
  }

  /**
   * Counts the keys again, unless the last count was too recent. The count includes expired keys that have
   * not been deleted yet.
   */
  async refresh(engine: Engine | undefined): Promise<void> {
    const beganMs = this.#clock.monotonicMs();
    if (engine === undefined || beganMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    this.count = await engine.store
      .scan('countKeys', { bounds: boundsOf({}), pages: 'hidden', nowMs: undefined })
      .then(
        ({ count }) => count,
        () => null,
      );
    this.#countedMs = beganMs;
    this.#dueMs = beganMs + countPauseMs(this.#clock.monotonicMs() - beganMs, this.count);
  }
}
