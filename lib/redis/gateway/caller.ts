/**
 * A `Caller` represents a connection's client to the code that runs its commands. It enforces the command
 * timeout, and cancels the running work if the client disconnects.
 */
import { messageOf } from '../../base/errors.ts';
import { type CallOptions, OutcomeUnknown } from '../../client/index.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type Bytes, ReplyError, bytesOfText } from '../evaluator/resp/reply.ts';
import type { QueueRole } from '../protocol/redis-document.ts';
import type { WriteRecorder } from './store/write-recorder.ts';

/** Added to the deadline, so that the cluster request fails first, with an error that names the cause. */
const GRACE_MS = 100;

/**
 * A write may or may not have been applied. The code is `ERR`, because client libraries retry some other
 * codes, which could apply the write twice.
 */
export class UnknownOutcome extends ReplyError {
  constructor(reason: string) {
    super(`ERR outcome-unknown: ${reason}`);
  }
}

export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof OutcomeUnknown || error instanceof UnknownOutcome;
}

/** The error for a deletion that failed after some of its batches had committed. */
export function brokenOff(cause: unknown): UnknownOutcome {
  return new UnknownOutcome(bytesOfText(`the deletion broke off, so run it again: ${messageOf(cause)}`));
}

/** Cancels work after a timeout or a disconnect. Returns true if the work may already have written data. */
type Abandon = () => boolean;

export class Caller {
  readonly #clock: Clock;
  readonly #usualTimeoutMs: number;
  /** A longer timeout for commands that are retried through a cluster outage. 0 means the usual timeout. */
  retryTimeoutMs = 0;
  /**
   * The client's role in a job queue: `declared` if it is configured as a worker, `worker` if it behaves like
   * one, and otherwise `sender`. Workers may use the storage reserve.
   */
  role: QueueRole = 'sender';
  /** Charges the bytes that the running command has read to the gateway's memory budget. */
  readonly hold: (bytes: number) => void;
  /** Receives the keys that a Lua script has read. Set only while commands run with CLIENT TRACKING on. */
  onScriptReads: ((keys: Iterable<Bytes>) => void) | undefined;
  /** Set while a NOLOOP client runs commands that may write a tracked key. */
  recorder: WriteRecorder | undefined;
  /**
   * When the timeout began: at the command's arrival, or at the last progress. Otherwise the end of a long
   * pipeline would time out while the earlier commands run.
   */
  #sinceMs = -Infinity;
  #hasHungUp = false;
  #giveUp: (() => void) | undefined;
  /**
   * Left running between commands, to save a timer for each. The next command may have a shorter timeout, so
   * the delay is capped at the usual one.
   */
  #timer: Timer | undefined;

  constructor(clock: Clock, timeoutMs: number, hold: (bytes: number) => void) {
    this.#clock = clock;
    this.#usualTimeoutMs = timeoutMs;
    this.hold = hold;
  }

  get deadlineMs(): number {
    return this.#sinceMs + this.#timeoutMs;
  }

  noteArrival(arrivalMs: number): void {
    this.#sinceMs = Math.max(this.#sinceMs, arrivalMs);
  }

  /** Restarts the timeout, so that slow but steady work can finish. */
  noteProgress(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  hangUp(): void {
    this.#hasHungUp = true;
    this.#timer?.cancel();
    this.#giveUp?.();
  }

  /**
   * Starts work and waits for its result, until the command times out or the client disconnects. If either
   * has already happened, the work is not started.
   * @throws the errors of the work; UnknownOutcome; ReplyError `ERR timeout`.
   */
  wait<Result>(start: () => Promise<Result>, abandon?: Abandon): Promise<Result> {
    const isLate = this.#clock.monotonicMs() >= this.deadlineMs;
    if (this.#hasHungUp || isLate) return Promise.reject(this.#errorOf(false));
    return new Promise((resolve, reject) => {
      const work = start();
      const fail = (error: Error): void => {
        if (this.#giveUp === giveUp) this.#giveUp = undefined;
        reject(error);
      };
      const giveUp = (): void => fail(this.#errorOf(abandon?.() === true));
      this.#giveUp = giveUp;
      if (this.#timer === undefined) this.#watchDeadline();
      work.then((result) => {
        if (this.#giveUp !== giveUp) return;
        this.#giveUp = undefined;
        this.noteProgress();
        resolve(result);
      }, fail);
    });
  }

  /** Like `wait`, but gives `start` a timeout and an abort signal for its requests. */
  call<Result>(kind: 'read' | 'write', start: (options: CallOptions) => Promise<Result>): Promise<Result> {
    const abandoned = new AbortController();
    return this.wait(
      () => start(optionsUntil(this.#clock, () => this.deadlineMs, abandoned.signal)),
      () => {
        abandoned.abort();
        return kind === 'write';
      },
    );
  }

  get #timeoutMs(): number {
    return Math.max(this.#usualTimeoutMs, this.retryTimeoutMs);
  }

  #watchDeadline(): void {
    this.#timer = undefined;
    if (this.#giveUp === undefined) return;
    const leftMs = this.deadlineMs + GRACE_MS - this.#clock.monotonicMs();
    const delayMs = Math.min(leftMs, this.#usualTimeoutMs + GRACE_MS);
    if (leftMs > 0) this.#timer = this.#clock.setTimer(delayMs, () => this.#watchDeadline());
    else this.#giveUp();
  }

  #errorOf(mayHaveWritten: boolean): ReplyError {
    const reason = this.#hasHungUp
      ? 'the connection is ending'
      : `the command has not finished within ${this.#timeoutMs} ms`;
    return mayHaveWritten
      ? new UnknownOutcome(`the write may have happened: ${reason}`)
      : new ReplyError(`ERR timeout: ${reason}`);
  }
}

/** Returns options for several requests that share a deadline. Each request's timeout is the time left. */
export function optionsUntil(clock: Clock, deadlineMs: () => number, signal: AbortSignal): CallOptions {
  return new OptionsUntil(() => deadlineMs() - clock.monotonicMs(), signal);
}

class OptionsUntil implements CallOptions {
  /**
   * An own getter, because `{ ...options }` would lose one on the prototype. All instances share the
   * function: V8 would keep a closure, and all that it references, until the next full garbage collection.
   */
  static readonly #TIMEOUT = {
    enumerable: true,
    get(this: OptionsUntil): string {
      return `${Math.max(1, Math.ceil(this.#leftMs()))}ms`;
    },
  };

  readonly signal: AbortSignal;
  readonly #leftMs: () => number;

  constructor(leftMs: () => number, signal: AbortSignal) {
    this.signal = signal;
    this.#leftMs = leftMs;
    Object.defineProperty(this, 'timeout', OptionsUntil.#TIMEOUT);
  }
}
