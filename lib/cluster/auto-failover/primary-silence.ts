/**
 * Measures how long a node has listened for the primary in vain. A stall of this process counts only as one
 * tick: if a whole machine stalls, the primary on it has had no chance to speak. If it did not count at all,
 * a starved process, whose every tick is late, would never take over.
 */
import type { Clock } from '../../env/time/clock.ts';
import { TICK_MS } from '../../env/time/ticks.ts';

/** Samples are taken several times a second. A longer gap than this means that the process has stalled. */
const STALL_MS = 600;

export class PrimarySilence {
  readonly #clock: Clock;
  readonly #contactMs: () => number;
  /** The silence counts from this time at the earliest. */
  #listeningMs: number;
  #sampledMs: number;

  /** @param contactMs returns the monotonic time of the primary's last sign of life. */
  constructor(clock: Clock, contactMs: () => number) {
    this.#clock = clock;
    this.#contactMs = contactMs;
    this.#listeningMs = clock.monotonicMs();
    this.#sampledMs = this.#listeningMs;
  }

  /** Takes a sample, and returns the length of the silence. */
  measureMs(): number {
    const nowMs = this.#clock.monotonicMs();
    const gapMs = nowMs - this.#sampledMs;
    this.#sampledMs = nowMs;
    const startMs = Math.max(this.#listeningMs, this.#contactMs());
    this.#listeningMs = gapMs > STALL_MS ? Math.min(nowMs, startMs + gapMs - TICK_MS) : startMs;
    return nowMs - this.#listeningMs;
  }

  restart(): void {
    this.#listeningMs = this.#clock.monotonicMs();
  }
}
