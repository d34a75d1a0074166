import { type Clock, sleep } from '../../../lib/env/time/clock.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';

/** This is longer than every lease, and than the time after which peers call a node silent. */
const PAUSE_MS_MAX = 12_000;
const SYNC_MS_MAX = 2_500;

/**
 * Stretches the starts of one machine, as after a boot. Each sync is slow, and the steps of the start lie far apart.
 * So the node's timers fire, and its peers' messages arrive, before the node has a role.
 */
export class SlowStarts {
  /** Each sync takes this much longer now. */
  syncDelayMs = 0;
  readonly #random: SeededRandom;
  #share: number;

  constructor(random: SeededRandom, share: number) {
    this.#random = random;
    this.#share = share;
  }

  /** Decides whether the start that begins now is slow. Returns true if it is. */
  begin(): boolean {
    const isSlow = this.#random.chance(this.#share);
    this.syncDelayMs = isSlow ? 1 + this.#random.below(SYNC_MS_MAX) : 0;
    return isSlow;
  }

  /** Passes the time between two steps of a slow start. */
  async pause(clock: Clock): Promise<void> {
    if (this.syncDelayMs > 0 && this.#random.chance(0.5)) {
      await sleep(clock, this.#random.below(PAUSE_MS_MAX));
    }
  }

  end(): void {
    this.syncDelayMs = 0;
  }

  /** Ends a slow start that is under way, and lets no further one happen. */
  heal(): void {
    this.#share = 0;
    this.end();
  }
}
