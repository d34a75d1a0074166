/** One blocked command of a client, from its arrival to its reply. */
import type { Reply } from '../../evaluator/resp/reply.ts';
import type { Alarms, Sleeper } from './alarms.ts';

export interface QueueOfWaiter {
  /** Called at the timeout. The queue delays the nil reply while a pop may yet return an element. */
  expire(waiter: Waiter): void;
  /** Called at shutdown. */
  drain(waiter: Waiter): void;
  remove(waiter: Waiter): void;
}

export interface WaitTimes {
  readonly startMs: number;
  readonly timeoutMs: number;
  /** After its timeout, the command waits this much longer for the result of a pop that is in flight. */
  readonly graceMs: number;
}

/** The primary gets this long to check the keys, so that even a tiny timeout finds an existing element. */
const FIRST_ATTEMPT_MS = 1_000;
/** Deadlines are rounded up to this grid, so that they share timers. Redis's are similarly coarse. */
const GRID_MS = 100;
const GRID_TIMEOUT_MS_MIN = 500;

export class Waiter implements Sleeper {
  readonly startMs: number;
  /** True if the primary can be assumed to have checked the keys by the timeout. */
  readonly waitsLong: boolean;
  /** Set by the queue. */
  waitQueue!: QueueOfWaiter;
  ticket = 0;
  isExpired = false;
  readonly #alarms: Alarms;
  readonly #interrupted: AbortSignal;
  readonly #result = Promise.withResolvers<Reply | undefined>();
  readonly #graceMs: number;
  #alarmMs: number;

  /** @param interrupted aborts when the client half-closes its connection, or the gateway shuts down. */
  constructor(alarms: Alarms, { startMs, timeoutMs, graceMs }: WaitTimes, interrupted: AbortSignal) {
    const endMs = startMs + timeoutMs;
    this.startMs = startMs;
    this.waitsLong = timeoutMs >= FIRST_ATTEMPT_MS;
    this.#alarms = alarms;
    this.#graceMs = graceMs;
    this.#interrupted = interrupted;
    this.#alarmMs = timeoutMs < GRID_TIMEOUT_MS_MIN ? endMs : GRID_MS * Math.ceil(endMs / GRID_MS);
    interrupted.addEventListener('abort', this);
    if (timeoutMs !== Infinity) alarms.add(this.#alarmMs, this);
  }

  /** The blocked command's reply, or undefined after a timeout, a disconnect or a gateway shutdown. */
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

  /** The `abort` listener of `#interrupted`. */
  handleEvent(): void {
    if (this.#interrupted.reason === 'drain') this.waitQueue.drain(this);
    else this.resolve(undefined);
  }

  /** Makes the command time out now. Its grace period still applies. */
  expireAt(nowMs: number): void {
    if (this.isExpired) return;
    this.#alarms.delete(this.#alarmMs, this);
    this.#alarmMs = nowMs;
    this.onAlarm();
  }

  onAlarm(): void {
    if (this.isExpired) return this.resolve(undefined);
    this.isExpired = true;
    this.#alarmMs = Math.max(this.#alarmMs + this.#graceMs, this.startMs + FIRST_ATTEMPT_MS);
    this.#alarms.add(this.#alarmMs, this);
    this.waitQueue.expire(this);
  }

  #leave(): void {
    this.#alarms.delete(this.#alarmMs, this);
    this.#interrupted.removeEventListener('abort', this);
    this.waitQueue.remove(this);
  }
}
