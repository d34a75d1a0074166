import type { Clock } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import { countKeys, listedOf } from './key-listing.ts';

/**
 * A count scans all keys and blocks key listings meanwhile, so the next count waits this many times its
 * duration.
 */
const PAUSE_FACTOR = 200;

/** Counts the keys from time to time, for the metrics. */
export class KeyCensus {
  /** This is null before the first count, and after a failed count. */
  count: number | null = null;
  readonly #clock: Clock;
  #dueMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts the keys again if the pause has passed. Expired keys count until they are deleted. */
  async refresh(engine: Engine | undefined): Promise<void> {
    const beganMs = this.#clock.monotonicMs();
    if (engine === undefined || beganMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    this.count = await countKeys({ ...listedOf(engine), nowMs: undefined }, {}).then(
      ({ count }) => count,
      () => null,
    );
    this.#dueMs = beganMs + PAUSE_FACTOR * (this.#clock.monotonicMs() - beganMs);
  }
}
