import type { Clock } from './clock.ts';
import { IdleTimer } from './idle-timer.ts';

/** A signal for one call. It aborts when the caller's signal does, or when the call stands still too long. */
export class TimeLimit {
  readonly #controller = new AbortController();
  readonly #callerSignal: AbortSignal;
  readonly #timer: IdleTimer;
  readonly #onCallerAbort = (): void => this.#controller.abort(this.#callerSignal.reason);

  /** The countdown begins with the first `restart`. The owner must call `end`. */
  constructor(clock: Clock, callerSignal: AbortSignal, timeoutError: (timeoutMs: number) => Error) {
    this.#callerSignal = callerSignal;
    this.#timer = new IdleTimer(clock, (timeoutMs) => this.#controller.abort(timeoutError(timeoutMs)));
    if (callerSignal.aborted) this.#onCallerAbort();
    callerSignal.addEventListener('abort', this.#onCallerAbort, { once: true });
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Gives the call `timeoutMs` from now. */
  restart(timeoutMs: number): void {
    this.#timer.restart(timeoutMs);
  }

  end(): void {
    this.#timer.cancel();
    this.#callerSignal.removeEventListener('abort', this.#onCallerAbort);
  }
}
