/**
 * Samples how late a timer fires. `monitorEventLoopDelay` of Node.js does the same, but would wake an idle
 * process for each sample. In an idle process, this module shares the wake-ups of other periodic work.
 */
import { createHistogram } from 'node:perf_hooks';
import type { Clock, Timer } from '../time/clock.ts';
import { TICK_MS, endOfPauseMs } from '../time/ticks.ts';

const BUSY_INTERVAL_MS = 100;
/** The event loop is busy if it works for this share of the time between two samples. */
const BUSY_SHARE_MIN = 0.1;
/** The event loop is idle if it has not been busy for this long. */
const IDLE_AFTER_MS = 2_000;

export class EventLoopDelay {
  readonly #clock: Clock;
  readonly #cpuMs: () => number;
  readonly #delaysUs = createHistogram();
  #idleFromMs: number;
  #timer: Timer;

  /** @param cpuMs returns the processor time that this thread has used so far. */
  constructor(clock: Clock, cpuMs: () => number) {
    this.#clock = clock;
    this.#cpuMs = cpuMs;
    this.#idleFromMs = clock.monotonicMs() + IDLE_AFTER_MS;
    this.#timer = this.#planSample();
  }

  /** Returns the delays since the previous call. They are 0 if there was no sample. */
  take(): { readonly medianS: number; readonly p99S: number; readonly maxS: number } {
    const delays = this.#delaysUs;
    const taken = {
      medianS: delays.percentile(50) / 1e6,
      p99S: delays.percentile(99) / 1e6,
      maxS: delays.max / 1e6,
    };
    delays.reset();
    return taken;
  }

  close(): void {
    this.#timer.cancel();
  }

  #planSample(): Timer {
    const fromMs = this.#clock.monotonicMs();
    const fromCpuMs = this.#cpuMs();
    const dueMs = endOfPauseMs(fromMs, fromMs < this.#idleFromMs ? BUSY_INTERVAL_MS : TICK_MS);
    return this.#clock.setTimer(dueMs - fromMs, () => {
      const nowMs = this.#clock.monotonicMs();
      // The histogram takes only positive integers.
      this.#delaysUs.record(Math.max(1, Math.round((nowMs - dueMs) * 1_000)));
      const busyShare = (this.#cpuMs() - fromCpuMs) / (nowMs - fromMs);
      if (busyShare >= BUSY_SHARE_MIN) this.#idleFromMs = nowMs + IDLE_AFTER_MS;
      this.#timer = this.#planSample();
    });
  }
}
