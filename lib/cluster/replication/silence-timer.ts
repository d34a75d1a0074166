import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import { IdleTimer } from '../../env/time/idle-timer.ts';

/**
 * A stream counts as steady if every gap in its data is shorter than this. That allows for one missed
 * heartbeat, but not for two in a row.
 */
const STEADY_GAP_MS_MAX = 3 * LIMITS.heartbeatIntervalMs;

/**
 * Calls `onSilent` if no data has arrived for `silentMs`. It also tracks whether the data so far has arrived
 * without long gaps.
 */
export class SilenceTimer {
  readonly #clock: Clock;
  readonly #silentMs: number;
  readonly #idleTimer: IdleTimer;
  #lastDataMs: number;
  #chunkCount = 0;
  #longestGapMs = 0;

  constructor(clock: Clock, silentMs: number, onSilent: () => void) {
    this.#clock = clock;
    this.#silentMs = silentMs;
    this.#idleTimer = new IdleTimer(clock, onSilent);
    this.#lastDataMs = clock.monotonicMs();
    this.#idleTimer.restart(silentMs);
  }

  noteData(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#chunkCount > 0) this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastDataMs);
    this.#chunkCount += 1;
    this.#lastDataMs = nowMs;
    this.#idleTimer.restart(this.#silentMs);
  }

  /** True if at least two chunks of data have arrived, and every gap was shorter than `STEADY_GAP_MS_MAX`. */
  get wasSteady(): boolean {
    return this.#chunkCount > 1 && this.#longestGapMs < STEADY_GAP_MS_MAX;
  }

  cancel(): void {
    this.#idleTimer.cancel();
  }
}
