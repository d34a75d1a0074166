/**
 * Keeps a web page from waiting for writes that the page can do without, such as cache entries and session
 * renewals. Without a primary, such a write would hold the page for the client's whole timeout.
 *
 * 1. A caller waits for its write as long as the cluster keeps confirming writes.
 * 2. After a short silence the caller stops waiting, and its write continues in the background. With
 *    `hasPrimary`, that happens only if no primary answers either.
 * 3. The cluster then counts as stalled. New writes go into a backlog, and their callers do not wait at all.
 * 4. The backlog is sent when any write succeeds, when a primary answers again, or when all writes in the
 *    background have failed.
 */
import { CodedError } from '../../base/coded-error.ts';
import { parseDuration } from '../../base/duration.ts';
import type { ErrorListener } from './adapter-options.ts';

export interface Write {
  readonly key: string;
  /** The value's length in characters. */
  readonly length: number;
  readonly send: () => Promise<unknown>;
  /** Is called when the caller stops waiting for the write. */
  readonly onUnconfirmed?: () => void;
}

/** These bound the memory of the backlog. */
const BACKLOG_WRITES_MAX = 10_000;
const BACKLOG_LENGTH_MAX = 32 << 20;
/** The assumed upload speed, in characters per millisecond. A caller waits longer for a larger value. */
const LENGTH_PER_MS = 2_000;
/**
 * A wait is counted in timer ticks. Time in which the program blocks its own thread counts as only one, so a
 * busy program is not mistaken for a silent cluster.
 */
const TICK_MS = 50;

export class BackgroundWrites {
  readonly #waitMs: number;
  readonly #onError: ErrorListener | undefined;
  readonly #hasPrimary: (() => Promise<boolean>) | undefined;
  /** All callers share the call of `hasPrimary` that is under way. */
  #primaryCheck: Promise<boolean> | undefined;
  /** Each promise resolves when all background writes of its key have ended, with or without success. */
  readonly #running = new Map<string, Promise<unknown>>();
  /** The backlog holds only the latest write of each key. */
  readonly #backlog = new Map<string, Write>();
  #backlogLength = 0;
  #isStalled = false;
  /** Counts the confirmed writes, and the checks that have found a primary. */
  #successCount = 0;

  /**
   * @param wait a duration like `200ms`. A caller stops waiting if no write is confirmed for this long.
   * @param hasPrimary is asked after each such silence. The caller goes on waiting if it returns true.
   * @throws ShiplogError `bad-config` if `wait` is not a duration.
   */
  constructor(wait: string, onError: ErrorListener | undefined, hasPrimary?: () => Promise<boolean>) {
    const waitMs = parseDuration(wait);
    if (typeof waitMs === 'string') {
      throw new CodedError('bad-config', `writeWait is ${wait}, expected a duration like 200ms${waitMs}`);
    }
    this.#waitMs = waitMs;
    this.#onError = onError;
    this.#hasPrimary = hasPrimary;
  }

  get isFull(): boolean {
    return this.#backlog.size >= BACKLOG_WRITES_MAX || this.#backlogLength >= BACKLOG_LENGTH_MAX;
  }

  /**
   * Sends a write. If the backlog is full, the caller waits for the write to end, so that no write is
   * dropped.
   * @returns true if the write is confirmed, and false if the write continues in the background.
   * @throws the write's error, if the write fails while the caller waits.
   */
  async run(write: Write): Promise<boolean> {
    this.#removeFromBacklog(write.key);
    const { isFull } = this;
    if (this.#isStalled && !isFull) {
      this.#backlog.set(write.key, write);
      this.#backlogLength += write.length;
      write.onUnconfirmed?.();
      void this.#checkPrimary();
      return false;
    }
    const sending = this.#send(write);
    const waitMs = isFull ? Infinity : this.#waitMs + write.length / LENGTH_PER_MS;
    do {
      if (await this.#waitFor(sending, waitMs)) return true;
    } while (await Promise.race([sending.then(() => true), this.#checkPrimary()]));
    this.#isStalled = true;
    write.onUnconfirmed?.();
    this.#continueInBackground(write.key, sending);
    return false;
  }

  /**
   * Changes a key without `run`. It drops the key's write from the backlog and waits for its background writes, or a
   * late write could undo the change. Without such writes, the change begins at once, and so keeps its place among
   * the program's calls.
   */
  supersede<Result>(key: string, change: () => Promise<Result>): Promise<Result> {
    this.#removeFromBacklog(key);
    const changing = this.#running.get(key)?.then(change);
    if (changing === undefined) return change();
    // Later writes of the key wait for the change. Its caller gets its error.
    this.#continueInBackground(key, Promise.allSettled([changing]));
    return changing;
  }

  /** Works like `supersede`, for all keys that begin with `start`. */
  supersedeAll(start: string, change: () => Promise<void>): Promise<void> {
    for (const key of this.#backlog.keys()) if (key.startsWith(start)) this.#removeFromBacklog(key);
    const running = [...this.#running].flatMap(([key, ended]) => (key.startsWith(start) ? [ended] : []));
    return running.length === 0 ? change() : Promise.all(running).then(change);
  }

  #removeFromBacklog(key: string): void {
    this.#backlogLength -= this.#backlog.get(key)?.length ?? 0;
    this.#backlog.delete(key);
  }

  async #send({ key, send }: Write): Promise<void> {
    const earlier = this.#running.get(key);
    if (earlier !== undefined) await earlier;
    await send();
    this.#noteSuccess();
  }

  /** Returns whether a primary is known to answer, and ends the stall if one does. */
  async #checkPrimary(): Promise<boolean> {
    this.#primaryCheck ??= this.#hasPrimary?.().then((hasPrimary) => {
      this.#primaryCheck = undefined;
      if (hasPrimary) this.#noteSuccess();
      return hasPrimary;
    });
    return (await this.#primaryCheck) ?? false;
  }

  #noteSuccess(): void {
    this.#successCount += 1;
    this.#isStalled = false;
    this.#sendBacklog();
  }

  /** Resolves with true when `sending` succeeds, or with false when no write has succeeded for `waitMs`. */
  async #waitFor(sending: Promise<void>, waitMs: number): Promise<boolean> {
    const tickMs = Math.min(TICK_MS, waitMs);
    let timer: ReturnType<typeof setInterval> | undefined;
    const silence = new Promise<false>((resolve) => {
      let silentMs = 0;
      let successCount = this.#successCount;
      timer = setInterval(() => {
        silentMs = successCount === this.#successCount ? silentMs + tickMs : 0;
        successCount = this.#successCount;
        if (silentMs + tickMs / 2 >= waitMs) resolve(false);
      }, tickMs);
    });
    try {
      return await Promise.race([sending.then(() => true), silence]);
    } finally {
      clearInterval(timer);
    }
  }

  #continueInBackground(key: string, sending: Promise<unknown>): void {
    const ended = Promise.allSettled([this.#running.get(key), sending]).then(([, result]) => {
      if (this.#running.get(key) === ended) this.#running.delete(key);
      if (this.#running.size === 0) this.#sendBacklog();
      if (this.#running.size === 0) this.#isStalled = false;
      // The listener runs in a task of its own, so that an exception in the listener fails no later write.
      if (result.status === 'rejected') queueMicrotask(() => this.#onError?.(result.reason));
    });
    this.#running.set(key, ended);
  }

  /** Starts all writes of the backlog in one turn of the event loop, so that the client combines them. */
  #sendBacklog(): void {
    for (const write of this.#backlog.values()) this.#continueInBackground(write.key, this.#send(write));
    this.#backlog.clear();
    this.#backlogLength = 0;
  }
}
