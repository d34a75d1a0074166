/** One blocked command of a client, from its arrival to its reply. */
import type { Reply } from '../../evaluator/resp/reply.ts';
import type { Alarms, Sleeper } from './alarms.ts';

/** What a waiter asks of the line in which it stands. */
export interface WaiterLine {
  /** The line gives the waiter its nil as soon as no element can be on the way to it. */
  expire(waiter: Waiter): void;
  /** Handles a stop of the gateway. The line resolves the waiter as soon as that loses no element. */
  drain(waiter: Waiter): void;
  remove(waiter: Waiter): void;
}

export interface WaitTimes {
  readonly startMs: number;
  readonly timeoutMs: number;
  /** After its timeout, the command waits this long for the cluster. */
  readonly graceMs: number;
}

/** A command waits for the cluster for at least this long from its arrival. */
const FIRST_LOOK_MS = 1_000;
/** Longer timeouts end on a grid, as in Redis, so that one wake-up of the gateway answers many idle workers. */
const GRID_MS = 100;
const GRID_TIMEOUT_MS_MIN = 500;

export class Waiter implements Sleeper {
  readonly startMs: number;
  /** True if, at the timeout, the line's places have had enough time to find any element that was there. */
  readonly waitsLong: boolean;
  /** Its line sets this field and the next. */
  line!: WaiterLine;
  ticket = 0;
  isExpired = false;
  readonly #alarms: Alarms;
  readonly #interrupted: AbortSignal;
  readonly #result = Promise.withResolvers<Reply | undefined>();
  readonly #graceMs: number;
  #alarmMs: number;

  /** @param interrupted aborts when the client closes its side, or the gateway stops. */
  constructor(alarms: Alarms, { startMs, timeoutMs, graceMs }: WaitTimes, interrupted: AbortSignal) {
    const endMs = startMs + timeoutMs;
    this.startMs = startMs;
    this.waitsLong = timeoutMs >= FIRST_LOOK_MS;
    this.#alarms = alarms;
    this.#graceMs = graceMs;
    this.#interrupted = interrupted;
    this.#alarmMs = timeoutMs < GRID_TIMEOUT_MS_MIN ? endMs : GRID_MS * Math.ceil(endMs / GRID_MS);
    interrupted.addEventListener('abort', this);
    if (timeoutMs !== Infinity) alarms.add(this.#alarmMs, this);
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
    if (this.#interrupted.reason === 'drain') this.line.drain(this);
    else this.resolve(undefined);
  }

  /** Moves the timeout forward to this time. The grace period follows as usual. */
  expireAt(nowMs: number): void {
    if (this.isExpired) return;
    this.#alarms.delete(this.#alarmMs, this);
    this.#alarmMs = nowMs;
    this.onAlarm();
  }

  onAlarm(): void {
    if (this.isExpired) return this.resolve(undefined);
    this.isExpired = true;
    this.#alarmMs = Math.max(this.#alarmMs + this.#graceMs, this.startMs + FIRST_LOOK_MS);
    this.#alarms.add(this.#alarmMs, this);
    this.line.expire(this);
  }

  #leave(): void {
    this.#alarms.delete(this.#alarmMs, this);
    this.#interrupted.removeEventListener('abort', this);
    this.line.remove(this);
  }
}
