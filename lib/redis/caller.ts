/** The Redis client of one connection, as the work for its commands sees it: it waits for a limited time, and may leave. */
import { messageOf } from '../base/errors.ts';
import { type CallOptions, OutcomeUnknown } from '../client/index.ts';
import type { Clock, Timer } from '../env/time/clock.ts';
import { type Bytes, ReplyError, bytesOfText } from '../evaluator/resp/reply.ts';
import type { QueueRole } from '../protocol/redis-document.ts';
import type { WriteRecorder } from './store/write-recorder.ts';

/** A call of the cluster gets this long after the deadline to fail with its own error, which names the cause. */
const GRACE_MS = 100;

/** Says that a command may have written. Clients repeat some other codes by themselves, but none repeats `ERR`. */
export class UnknownOutcome extends ReplyError {
  constructor(reason: string) {
    super(`ERR outcome-unknown: ${reason}`);
  }
}

export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof OutcomeUnknown || error instanceof UnknownOutcome;
}

/** Returns the error of a deletion that has failed after some of its parts. */
export function brokenOff(cause: unknown): UnknownOutcome {
  return new UnknownOutcome(bytesOfText(`the deletion broke off, so run it again: ${messageOf(cause)}`));
}

/** Is called when the caller stops waiting. Returns true if the work may have written. */
type Abandon = () => boolean;

export class Caller {
  readonly #clock: Clock;
  readonly #usualTimeoutMs: number;
  /** Commands get at least this long while it is set, because they are to outlast an outage. */
  patienceMs = 0;
  /** The role of the transactions that start from now on. */
  role: QueueRole = 'sender';
  /** Counts the bytes that the running command has gathered against the gateway's memory. */
  readonly hold: (bytes: number) => void;
  /** A tracking client sets this while its commands run, to hear which keys their scripts have read. */
  onScriptReads: ((keys: Iterable<Bytes>) => void) | undefined;
  /** A client with NOLOOP sets this while commands run that may write a key which it tracks. */
  recorder: WriteRecorder | undefined;
  /** The later of the command's arrival and the last success, so that a long pipeline does not time itself out. */
  #sinceMs = -Infinity;
  #hasHungUp = false;
  #giveUp: (() => void) | undefined;
  /** One timer serves many commands, because it never waits longer than the usual timeout. */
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

  /** Gives the running command a whole timeout again, because a part of it has succeeded. */
  noteProgress(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  hangUp(): void {
    this.#hasHungUp = true;
    this.#timer?.cancel();
    this.#giveUp?.();
  }

  /**
   * Starts work, unless the caller has given up, and waits for it until the deadline or a hang-up.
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

  /** Works like `wait`, and gives the work the options that end its calls when the caller gives up. */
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
    return Math.max(this.#usualTimeoutMs, this.patienceMs);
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

/** Returns options for a series of calls. Each call gets the time that is left. */
export function optionsUntil(clock: Clock, deadlineMs: () => number, signal: AbortSignal): CallOptions {
  return new OptionsUntil(() => deadlineMs() - clock.monotonicMs(), signal);
}

class OptionsUntil implements CallOptions {
  /**
   * The timeout is an own property, so that a spread copies it. All options share its getter, because V8 keeps a
   * new getter, and the whole command behind it, until the next full garbage collection.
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
