import { LIMITS } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

/** A stream counts as steady as long as it never misses two heartbeats in a row. */
const STEADY_GAP_MS_MAX = 3 * LIMITS.heartbeatIntervalMs;

/**
 * Calls `onSilent` if no data has arrived for `silentMs`, and records whether data arrived steadily before.
 */
export class SilenceTimer {
  readonly #clock: Clock;
  readonly #silentMs: number;
  readonly #onSilent: () => void;
  #lastDataMs: number;
  #chunkCount = 0;
  #longestGapMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, silentMs: number, onSilent: () => void) {
    this.#clock = clock;
    this.#silentMs = silentMs;
    this.#onSilent = onSilent;
    this.#lastDataMs = clock.monotonicMs();
    this.#schedule(silentMs);
  }

  noteData(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#chunkCount > 0) this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastDataMs);
    this.#chunkCount += 1;
    this.#lastDataMs = nowMs;
  }

  /** True if data has arrived more than once, and without long gaps. */
  get wasSteady(): boolean {
    return this.#chunkCount > 1 && this.#longestGapMs < STEADY_GAP_MS_MAX;
  }

  #schedule(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => {
      const leftMs = this.#lastDataMs + this.#silentMs - this.#clock.monotonicMs();
      if (leftMs > 0) this.#schedule(leftMs);
      else this.#onSilent();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
  }
}
