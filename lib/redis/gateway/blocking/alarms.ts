import type { Clock, Timer } from '../../../env/time/clock.ts';

export interface Sleeper {
  onAlarm(): void;
}

/** Schedules timeouts. All timeouts with the same deadline share one timer. */
export class Alarms {
  readonly #clock: Clock;
  readonly #alarms = new Map<number, { readonly timer: Timer; readonly sleepers: Set<Sleeper> }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(timeMs: number, sleeper: Sleeper): void {
    const known = this.#alarms.get(timeMs);
    if (known !== undefined) return void known.sleepers.add(sleeper);
    const sleepers = new Set([sleeper]);
    const timer = this.#clock.setTimer(timeMs - this.#clock.monotonicMs(), () => {
      this.#alarms.delete(timeMs);
      for (const each of sleepers) each.onAlarm();
    });
    this.#alarms.set(timeMs, { timer, sleepers });
  }

  delete(timeMs: number, sleeper: Sleeper): void {
    const alarm = this.#alarms.get(timeMs);
    if (alarm?.sleepers.delete(sleeper) !== true || alarm.sleepers.size > 0) return;
    alarm.timer.cancel();
    this.#alarms.delete(timeMs);
  }
}
