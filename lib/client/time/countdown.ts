/**
 * The timer behind every timeout of the client. It counts only the time in which the program could run.
 *
 * A program can be frozen, as a cloud function is between two invocations, or busy with a long computation.
 * Afterwards the runtime fires overdue timers before it reads from sockets. A plain timer would therefore
 * report a timeout although the response has long arrived.
 */
import type { Timer, Timers } from './timers.ts';

/** A countdown wakes up this often. A wake-up that comes late reveals that the program was stalled. */
const STEP_MS = 500;
/** A wake-up that is late by more than this counts as a stall, and extends the countdown. */
const STALL_MS_MIN = 100;
/**
 * If the last timer fires late, the program gets up to this much longer to read responses that have arrived.
 */
const GRACE_MS_MAX = 250;
/** Even in an idle program, a timer can fire this many milliseconds late. */
const JITTER_MS = 2;

export class Countdown {
  readonly #timers: Timers;
  readonly #onEnd: () => void;
  #timer: Timer | undefined;
  #startMs = 0;
  #endMs = 0;
  #wakeUpMs = 0;
  #hadGrace = false;

  constructor(timers: Timers, onEnd: () => void) {
    this.#timers = timers;
    this.#onEnd = onEnd;
  }

  get isRunning(): boolean {
    return this.#timer !== undefined;
  }

  /** The time until the countdown ends, or 0 if the countdown is not running. */
  get leftMs(): number {
    if (!this.isRunning) return 0;
    // If the next wake-up is overdue, the program was stalled. Do not count the time of the stall.
    return Math.max(0, this.#endMs - Math.min(this.#timers.monotonicMs(), this.#wakeUpMs));
  }

  /** Starts or restarts the countdown. A restart is cheap enough to do for every chunk of a response. */
  start(durationMs: number): void {
    this.#startMs = this.#timers.monotonicMs();
    this.#endMs = this.#startMs + durationMs;
    this.#hadGrace = false;
    if (!this.isRunning || this.#endMs < this.#wakeUpMs) this.#sleep(this.#startMs);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #sleep(nowMs: number): void {
    this.#timer?.cancel();
    this.#wakeUpMs = Math.min(this.#endMs, nowMs + STEP_MS);
    const delayMs = Math.max(0, Math.round(this.#wakeUpMs - nowMs));
    this.#timer = this.#timers.setTimer(delayMs, () => this.#wakeUp());
  }

  #wakeUp(): void {
    this.#timer = undefined;
    const nowMs = this.#timers.monotonicMs();
    const lateMs = nowMs - Math.max(this.#wakeUpMs, this.#startMs);
    if (this.#wakeUpMs < this.#endMs) {
      if (lateMs > STALL_MS_MIN) this.#endMs += lateMs;
    } else if (lateMs > JITTER_MS && !this.#hadGrace) {
      this.#hadGrace = true;
      this.#endMs = nowMs + Math.min(lateMs, GRACE_MS_MAX);
    } else {
      this.#onEnd();
      return;
    }
    this.#sleep(nowMs);
  }
}
