/** One blocked command of a client, from its arrival to its reply. */
import type { Reply } from '../../evaluator/resp/reply.ts';
import type { Alarms, Sleeper } from './alarms.ts';

/** What a waiter needs from its wait queue. */
export interface QueueOfWaiter {
  /**
   * Handles the waiter's timeout. The queue replies nil as soon as no popped element can be in flight for it.
   */
  expire(waiter: Waiter): void;
  /** Handles a gateway shutdown. The queue ends the wait as soon as that can't lose an element. */
  drain(waiter: Waiter): void;
  remove(waiter: Waiter): void;
}

export interface WaitTimes {
  readonly startMs: number;
  readonly timeoutMs: number;
  /** After its timeout, the command waits this much longer for the result of a pop that is in flight. */
  readonly graceMs: number;
}

/** However short a command's timeout is, the cluster gets this long to report whether there is an element. */
const FIRST_ATTEMPT_MS = 1_000;
/**
 * The deadlines of blocked commands are rounded up to a multiple of this, so that one timer serves many
 * clients. Redis's timeouts are similarly coarse. A timeout below `GRID_TIMEOUT_MS_MIN` is not rounded.
 */
const GRID_MS = 100;
const GRID_TIMEOUT_MS_MIN = 500;

export class Waiter implements Sleeper {
  readonly startMs: number;
  /**
   * True if the command's timeout leaves the primary enough time to deliver an element that already exists.
   * If the primary has delivered none by the timeout, the gateway can assume that the keys are empty, and
   * reply nil without asking again.
   */
  readonly waitsLong: boolean;
  /** The wait queue sets this field and `ticket`, the waiter's sequence number in the queue. */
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

  /** The listener for the `abort` event of the `interrupted` signal. */
  handleEvent(): void {
    if (this.#interrupted.reason === 'drain') this.waitQueue.drain(this);
    else this.resolve(undefined);
  }

  /** Makes the command time out now. It still gets the grace period for a pop that is in flight. */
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
