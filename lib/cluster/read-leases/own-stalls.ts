/**
 * Notices the times in which the primary could not hear or answer its replicas: its process did not run, or it
 * was muted. Those times never count against a replica. Leases end by the real clock all the same.
 */
import type { Clock } from '../../env/time/clock.ts';

export const SAMPLE_INTERVAL_MS = 50;
/** A sample that is later than this reveals a stall. */
const LATENESS_MS_MAX = 25;
const STALL_COUNT_MAX = 64;

export class OwnStalls {
  readonly #clock: Clock;
  readonly #stalls: { readonly fromMs: number; untilMs: number }[] = [];
  /** The time of the last sample. It is undefined while no samples are taken. */
  #sampledMs: number | undefined;
  #isMuted = false;
  /** The longest time that the caller lets pass between two samples. */
  intervalMs = SAMPLE_INTERVAL_MS;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** True if the primary was muted at the last sample. */
  get wasMuted(): boolean {
    return this.#isMuted;
  }

  /** Call this every `intervalMs`, until `pause`. */
  sample(isMuted: boolean): void {
    const untilMs = this.#clock.monotonicMs();
    const fromMs = (this.#sampledMs ?? untilMs) + (this.#isMuted ? 0 : this.intervalMs + LATENESS_MS_MAX);
    this.#sampledMs = untilMs;
    this.#isMuted = isMuted;
    if (fromMs >= untilMs) return;
    const last = this.#stalls.at(-1);
    if (last?.untilMs === fromMs) last.untilMs = untilMs;
    else this.#stalls.push({ fromMs, untilMs });
    if (this.#stalls.length > STALL_COUNT_MAX) this.#stalls.shift();
  }

  pause(): void {
    this.#sampledMs = undefined;
  }

  /** Returns the time that has passed since the monotonic time `sinceMs`, less the stalls. */
  runningMsSince(sinceMs: number): number {
    // A message may be handled right after a stall, before the timer has taken its sample.
    if (this.#sampledMs !== undefined) this.sample(this.#isMuted);
    let runningMs = this.#clock.monotonicMs() - sinceMs;
    for (const { fromMs, untilMs } of this.#stalls) {
      if (untilMs > sinceMs) runningMs -= untilMs - Math.max(fromMs, sinceMs);
    }
    return runningMs;
  }
}
