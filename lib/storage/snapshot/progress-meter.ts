/** Measures the progress, rate and remaining time of a transfer, for display. */
import type { Clock } from '../../env/time/clock.ts';

export interface Progress {
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerS: number;
  /** The estimated seconds left, or null if the transfer is stalled or its size is unknown. */
  readonly etaS: number | null;
}

/** The rate is averaged over this window, so that it shows the current speed. */
const WINDOW_MS = 10_000;
const SAMPLE_INTERVAL_MS = 500;

interface Sample {
  readonly atMs: number;
  readonly doneBytes: number;
}

export class ProgressMeter {
  readonly #clock: Clock;
  readonly #totalBytes: number | null;
  #samples: Sample[];
  #doneBytes = 0;

  constructor(clock: Clock, totalBytes: number | null) {
    this.#clock = clock;
    this.#totalBytes = totalBytes;
    this.#samples = [{ atMs: clock.monotonicMs(), doneBytes: 0 }];
  }

  add(bytes: number): void {
    this.#doneBytes += bytes;
    const atMs = this.#clock.monotonicMs();
    if (atMs - this.#samples.at(-1)!.atMs < SAMPLE_INTERVAL_MS) return;
    this.#samples.push({ atMs, doneBytes: this.#doneBytes });
    // Keep one sample from before the window, as the starting point for the rate.
    while (this.#samples.length > 2 && this.#samples[1]!.atMs < atMs - WINDOW_MS) this.#samples.shift();
  }

  get progress(): Progress {
    const oldest = this.#samples[0]!;
    const elapsedMs = this.#clock.monotonicMs() - oldest.atMs;
    const bytesPerS =
      elapsedMs <= 0 ? 0 : Math.round(((this.#doneBytes - oldest.doneBytes) * 1000) / elapsedMs);
    const etaS =
      this.#totalBytes === null || bytesPerS === 0
        ? null
        : Math.ceil((this.#totalBytes - this.#doneBytes) / bytesPerS);
    return { doneBytes: this.#doneBytes, totalBytes: this.#totalBytes, bytesPerS, etaS };
  }
}
