/**
 * SIGINT and SIGTERM as two events: the wish to stop, and the wish to stop at once.
 *
 * One Ctrl-C arrives more than once: the terminal signals the whole process group, and npm sends the
 * same signal to its child again. So what follows the first signal closely is its echo.
 */
import type { EventEmitter } from 'node:events';
import type { Clock } from '../../env/time/clock.ts';

export interface StopSignals {
  /** Resolves with the name of the first signal. */
  readonly stop: Promise<NodeJS.Signals>;
  /** Resolves when somebody insists. */
  readonly stopNow: Promise<NodeJS.Signals>;
}

const ECHO_MS = 1_000;

export function takeStopSignals(process: Pick<EventEmitter, 'on'>, clock: Clock): StopSignals {
  const wish = new StopWish(clock);
  process.on('SIGINT', () => wish.take('SIGINT'));
  process.on('SIGTERM', () => wish.take('SIGTERM'));
  return wish;
}

/** Tells the first signal, its echo, and the one that insists from each other. */
export class StopWish implements StopSignals {
  readonly #clock: Clock;
  readonly #stop = Promise.withResolvers<NodeJS.Signals>();
  readonly #stopNow = Promise.withResolvers<NodeJS.Signals>();
  #firstAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get stop(): Promise<NodeJS.Signals> {
    return this.#stop.promise;
  }

  get stopNow(): Promise<NodeJS.Signals> {
    return this.#stopNow.promise;
  }

  take(signal: NodeJS.Signals): void {
    if (this.#firstAtMs === undefined) {
      this.#firstAtMs = this.#clock.monotonicMs();
      this.#stop.resolve(signal);
    } else if (this.#clock.monotonicMs() - this.#firstAtMs >= ECHO_MS) {
      this.#stopNow.resolve(signal);
    }
  }
}
