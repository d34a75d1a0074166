/**
 * A `Caller` represents one connection's Redis client to the code that executes its commands. It enforces the
 * command timeout, and cancels the running work if the client disconnects.
 */
import { messageOf } from '../../base/errors.ts';
import { type CallOptions, OutcomeUnknown } from '../../client/index.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type Bytes, ReplyError, bytesOfText } from '../evaluator/resp/reply.ts';
import type { QueueRole } from '../protocol/redis-document.ts';
import type { WriteRecorder } from './store/write-recorder.ts';

/**
 * When a command's deadline passes, the gateway waits this much longer before it replies with a generic
 * timeout error. That lets its request to the cluster fail first, with an error that names the cause.
 */
const GRACE_MS = 100;

/**
 * The error reply for a write that may or may not have been applied. It uses the code `ERR`, because client
 * libraries retry some other codes automatically, which could apply the write twice.
 */
export class UnknownOutcome extends ReplyError {
  constructor(reason: string) {
    super(`ERR outcome-unknown: ${reason}`);
  }
}

export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof OutcomeUnknown || error instanceof UnknownOutcome;
}

/** Returns the error for a multi-batch deletion that failed after it had already deleted some keys. */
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
   * The client's role in a job queue: `declared` if it is configured as a worker, `worker` if its commands
   * show that it is one, and otherwise `sender`. When a quota or the disk is full, the primary lets workers
   * use reserved space.
   */
  role: QueueRole = 'sender';
  /** Charges the bytes that the running command has read to the gateway's memory budget. */
  readonly hold: (bytes: number) => void;
  /** Receives the keys that a Lua script has read. Set only while commands run with CLIENT TRACKING on. */
  onScriptReads: ((keys: Iterable<Bytes>) => void) | undefined;
  /**
   * Records the client's own writes, so that CLIENT TRACKING NOLOOP can suppress their invalidations. Set
   * only while the running commands may write a tracked key.
   */
  recorder: WriteRecorder | undefined;
  /**
   * When the running command's timeout began. It begins when the command arrives, and restarts whenever work
   * for this client succeeds, such as a read from a node. Without the restarts, the last commands of a long
   * pipeline would time out while they wait for the earlier ones.
   */
  #sinceMs = -Infinity;
  #hasHungUp = false;
  #giveUp: (() => void) | undefined;
  /**
   * The timer that checks whether the running command has timed out. To save creating a timer per command, it
   * is left running for the client's next commands. One of those may have a shorter timeout, so the timer is
   * never set for longer than the shortest possible timeout.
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

  /**
   * Restarts the client's command timeout, so that slow but steady work does not time out. Call this on any
   * progress, for example when a transaction that the client is queued behind has advanced.
   */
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

  /**
   * Runs `start` and waits for its result, until the command times out or the client disconnects. `start`
   * receives a timeout and an abort signal, so that its requests to the cluster end at that point too.
   */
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
   * Defines `timeout` as a getter that returns the time left. An ordinary class getter would be lost when a
   * caller copies the options with `{ ...options }`, so the constructor adds this one to each instance.
   *
   * All instances use the same function, to save memory. If each had its own, V8 would keep that function and
   * everything that it references until the next full garbage collection.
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
