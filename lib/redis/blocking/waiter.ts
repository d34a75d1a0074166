/** One blocked command of a client, from its arrival to its reply. */
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Reply } from '../../evaluator/resp/reply.ts';

/** What a waiter asks of the line in which it stands. */
export interface WaiterLine {
  /** The line gives the waiter its nil as soon as no element can be on the way to it. */
  expire(waiter: Waiter): void;
  remove(waiter: Waiter): void;
}

/** After its timeout, a command waits this long for the cluster, and at least `FIRST_LOOK_MS` from its arrival. */
const GRACE_MS = 250;
const FIRST_LOOK_MS = 1_000;
/** Longer timeouts end on a grid, as in Redis, so that one wake-up of the gateway answers many idle workers. */
const GRID_MS = 100;
const GRID_TIMEOUT_MS_MIN = 500;
/** Timers take no longer delays. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Waiter {
  readonly startMs: number;
  /** Its line sets this field and the next. */
  line!: WaiterLine;
  ticket = 0;
  isExpired = false;
  readonly #clock: Clock;
  readonly #interrupted: AbortSignal;
  readonly #result = Promise.withResolvers<Reply | undefined>();
  #timer: Timer | undefined;

  /** @param interrupted aborts when the client closes its side, or the gateway stops. */
  constructor(clock: Clock, timeoutMs: number, interrupted: AbortSignal) {
    this.startMs = clock.monotonicMs();
    this.#clock = clock;
    this.#interrupted = interrupted;
    interrupted.addEventListener('abort', this);
    const endMs = this.startMs + timeoutMs;
    if (timeoutMs === Infinity) return;
    this.#expireAt(timeoutMs < GRID_TIMEOUT_MS_MIN ? endMs : GRID_MS * Math.ceil(endMs / GRID_MS));
  }

  /** Resolves with undefined if the timeout or an interruption has come first. */
  get reply(): Promise<Reply | undefined> {
    return this.#result.promise;
  }

  resolve(reply: Reply | undefined): void {
    this.#leave();
    this.#result.resolve(reply);
  }

  reject(error: unknown): void {
    this.#leave();
    this.#result.reject(error);
  }

  /** Handles the interruption. */
  handleEvent(): void {
    this.resolve(undefined);
  }

  #expireAt(endMs: number): void {
    const delayMs = endMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.setTimer(Math.min(delayMs, TIMER_MS_MAX), () => {
      if (delayMs > TIMER_MS_MAX) return this.#expireAt(endMs);
      const graceEndMs = Math.max(endMs + GRACE_MS, this.startMs + FIRST_LOOK_MS);
      this.#timer = this.#clock.setTimer(graceEndMs - this.#clock.monotonicMs(), () =>
        this.resolve(undefined),
      );
      this.isExpired = true;
      this.line.expire(this);
    });
  }

  #leave(): void {
    this.#timer?.cancel();
    this.#interrupted.removeEventListener('abort', this);
    this.line.remove(this);
  }
}
