import { CodedError } from '../../base/coded-error.ts';
import { Countdown } from './countdown.ts';
import { RUNTIME_TIMERS } from './timers.ts';

/** The limit of one call. A deadline ends when the call's timeout has passed or the call's signal aborts. */
export class Deadline {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly #listeners = new Set<() => void>();
  readonly #countdown = new Countdown(RUNTIME_TIMERS, () => this.#end());
  #isOver = false;

  /** @throws the reason of `signal` if the signal has already aborted. */
  constructor(timeoutMs: number, signal?: AbortSignal) {
    signal?.throwIfAborted();
    signal?.addEventListener('abort', this.#end);
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.#countdown.start(timeoutMs);
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get leftMs(): number {
    return this.#countdown.leftMs;
  }

  /** The remaining time, in the form that the `timeout` option of a call takes. */
  get leftDuration(): string {
    return `${Math.max(1, Math.ceil(this.leftMs))}ms`;
  }

  /**
   * Calls `listener` when the deadline ends, unless the deadline has ended already.
   * @returns a function that removes the listener.
   */
  onEnd(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Returns the error for a call whose deadline has ended: the signal's reason, or else a `timeout`. */
  errorOf(message: string, cause?: unknown): unknown {
    if (this.signal?.aborted === true) return this.signal.reason;
    return new CodedError('timeout', message, { status: 504, cause });
  }

  /** Stops the timer and detaches from the signal. No listener is called. */
  cancel(): void {
    this.#countdown.stop();
    this.signal?.removeEventListener('abort', this.#end);
  }

  readonly #end = (): void => {
    this.cancel();
    this.#isOver = true;
    for (const listener of this.#listeners) listener();
  };
}

/** Runs `work` with a new deadline, and cancels the deadline afterwards. */
export async function withDeadline<Result>(
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (deadline: Deadline) => Promise<Result>,
): Promise<Result> {
  const deadline = new Deadline(timeoutMs, signal);
  try {
    return await work(deadline);
  } finally {
    deadline.cancel();
  }
}

/** Waits for `ms`. Rejects with the signal's reason if the signal aborts first. */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => new Deadline(ms, signal).onEnd(resolve));
  signal?.throwIfAborted();
}

/** Waits for the end of an earlier write, and fails if the deadline ends first. `ended` never rejects. */
export async function waitForWrite(ended: Promise<unknown>, deadline: Deadline): Promise<void> {
  if (!deadline.isOver) {
    await new Promise<void>((resolve) => {
      const removeListener = deadline.onEnd(resolve);
      void ended.then(removeListener).then(resolve);
    });
  }
  if (deadline.isOver) {
    throw deadline.errorOf(`the call was not sent: it waited ${deadline.timeoutMs} ms for an earlier write`);
  }
}

/** Waits for `work` for at most `ms`, and returns undefined if `work` takes longer. */
export function waitAtMost<Result>(ms: number, work: Promise<Result>): Promise<Result | undefined> {
  return withDeadline(
    ms,
    undefined,
    (deadline) =>
      new Promise((resolve, reject) => {
        deadline.onEnd(() => resolve(undefined));
        work.then(resolve, reject);
      }),
  );
}
