/**
 * The base class of the primary's background tasks, such as expiry and eviction. The subclass's `plan` says
 * what to run next (a *pass*), and after what delay. After each pass, `plan` is asked again. If it has no
 * work, the task sleeps until `wake` is called. A stopped task never restarts.
 */
import type { Clock, Timer } from '../../env/time/clock.ts';
import { setPauseTimer } from '../../env/time/ticks.ts';

export interface PlannedPass {
  readonly pauseMs: number;
  /** Lets the pass start slightly early, to share a wake-up with other timers (see env/time/ticks.ts). */
  readonly meetsTicks: boolean;
  /** Must handle its own errors. */
  readonly run: () => Promise<void> | void;
}

export abstract class BackgroundTask {
  readonly #clock: Clock;
  readonly #stopping = new AbortController();
  /** Stays set during the pass, so that `wake` does not start a second one. */
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call this whenever writes reach SQLite, because they may create work. */
  wake(): void {
    if (this.#timer === undefined) this.replan();
  }

  stop(): void {
    this.#stopping.abort(new Error('the table is closing'));
    this.#timer?.cancel();
  }

  protected abstract plan(): PlannedPass | undefined;

  protected get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  protected replan(): void {
    if (this.stopping.aborted) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    const pass = this.plan();
    if (pass === undefined) return;
    const onDue = (): void => void this.#run(pass);
    this.#timer = pass.meetsTicks
      ? setPauseTimer(this.#clock, pass.pauseMs, onDue)
      : this.#clock.setTimer(pass.pauseMs, onDue);
  }

  async #run(pass: PlannedPass): Promise<void> {
    const timer = this.#timer;
    await pass.run();
    // If `replan` was called during the pass, the next pass is already scheduled.
    if (this.#timer === timer) this.replan();
  }
}
