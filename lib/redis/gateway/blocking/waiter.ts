/** One blocked command of a client, from its arrival to its reply. */
import type { Reply } from '../../evaluator/resp/reply.ts';
import type { Alarms, Sleeper } from './alarms.ts';

/** The methods that a blocked command, such as BRPOP, calls on the queue in which it waits. */
export interface QueueOfWaiter {
  /**
   * Call this when a blocked command, such as BRPOP, times out. If a pop for the command is still in flight,
   * the wait queue delays the nil reply, because that pop may yet return an element.
   */
  expire(waiter: Waiter): void;
  /**
   * Unblocks the client because the gateway is shutting down. A pop such as BRPOP ends at once. XREADGROUP
   * first waits for any request in flight, because the primary may already have marked entries as delivered.
   */
  drain(waiter: Waiter): void;
  remove(waiter: Waiter): void;
}

export interface WaitTimes {
  readonly startMs: number;
  readonly timeoutMs: number;
  /** After its timeout, the command waits this much longer for the result of a pop that is in flight. */
  readonly graceMs: number;
}

/**
 * A command such as `BRPOP jobs 0.001` can time out before the primary has even checked the list. It should
 * still get an element that is already there. So the gateway gives the primary at least this long to respond.
 */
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
   * True if the timeout is long enough (`FIRST_ATTEMPT_MS`) to assume that the primary has checked the keys
   * by then. For example, if the primary has not answered `BRPOP jobs 5` at the timeout, the gateway may
   * reply nil at once. With `BRPOP jobs 0.001`, it first needs to hear that the list is empty.
   */
  readonly waitsLong: boolean;
  /** The queue in which this blocked client waits. The queue sets this field when it adds the client. */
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

  /**
   * Ends the blocked command when the client half-closes its connection or the gateway shuts down. The signal
   * `#interrupted` calls this method, because this object is its `abort` listener.
   */
  handleEvent(): void {
    if (this.#interrupted.reason === 'drain') this.waitQueue.drain(this);
    else this.resolve(undefined);
  }

  /**
   * Makes the command time out now. If the primary may already be popping an element for it, the command
   * still waits for that element during its grace period (`graceMs`).
   */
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
