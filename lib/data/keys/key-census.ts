import type { Clock } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import { countKeys, listedOf } from './key-listing.ts';

/**
 * A count walks all keys, and lists of keys wait meanwhile. So the pause after it is this many times as long.
 */
const PAUSE_FACTOR = 200;

/** The number of keys, for metrics. */
export class KeyCensus {
  /** Null while it is not known. */
  count: number | null = null;
  readonly #clock: Clock;
  #dueMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts again if that is due. Expired keys count until they are deleted. */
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
