import type { Clock } from '../../../env/time/clock.ts';
import { setPauseTimer } from '../../../env/time/ticks.ts';
import type { GatewayStats } from './gateway-stats.ts';

/** Amounts since the gateway's start, or for each second. */
export interface Traffic {
  readonly commands: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

interface Sample extends Traffic {
  readonly atMs: number;
}

const SAMPLE_INTERVAL_MS = 1_000;

/** Measures the gateway's traffic over the last one to two seconds, for INFO's `instantaneous_*` fields. */
export class TrafficRates {
  readonly #clock: Clock;
  readonly #stats: GatewayStats;
  readonly #closed: AbortSignal;
  #older: Sample;
  #newer: Sample;

  constructor(clock: Clock, stats: GatewayStats, closed: AbortSignal) {
    this.#clock = clock;
    this.#stats = stats;
    this.#closed = closed;
    this.#older = this.#newer = this.#sample();
    this.#keepSampling();
  }

  perSecond(): Traffic {
    const now = this.#sample();
    const seconds = Math.max(now.atMs - this.#older.atMs, SAMPLE_INTERVAL_MS) / 1_000;
    const rateOf = (name: keyof Traffic): number => (now[name] - this.#older[name]) / seconds;
    return {
      commands: rateOf('commands'),
      receivedBytes: rateOf('receivedBytes'),
      sentBytes: rateOf('sentBytes'),
    };
  }

  #keepSampling(): void {
    setPauseTimer(this.#clock, SAMPLE_INTERVAL_MS, () => {
      if (this.#closed.aborted) return;
      [this.#older, this.#newer] = [this.#newer, this.#sample()];
      this.#keepSampling();
    });
  }

  #sample(): Sample {
    const { counts, commands } = this.#stats;
    return {
      atMs: this.#clock.monotonicMs(),
      commands: commands.values().reduce((sum, { calls }) => sum + calls, 0),
      receivedBytes: counts.receivedBytes,
      sentBytes: counts.sentBytes,
    };
  }
}
