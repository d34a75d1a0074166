/** Keeps an acquired lock: renews its key regularly, and tells the holder when the lock is no longer safe. */
import { CodedError } from '../../base/coded-error.ts';
import { withDeadline } from '../time/deadline.ts';
import type { Stopwatch } from '../time/stopwatch.ts';
import { RUNTIME_TIMERS, type Timer } from '../time/timers.ts';
import type { LockKey, LockWrite } from './lock-key.ts';

/**
 * One long timer would not do: timers stop while the machine is suspended, but the key's TTL keeps running.
 */
const CHECK_INTERVAL_MS = 100;
/** The lease renews the lock when this fraction of `safeMs` has passed. */
const RENEWAL_SHARE = 1 / 3;

export interface LeaseTerms {
  /** The position of the write that acquired the lock. */
  readonly position: string;
  /** Measures the time since the write that acquired the lock was first sent. */
  readonly age: Stopwatch;
  /** How long a successful write of the key guarantees the lock, from the moment when it was first sent. */
  readonly safeMs: number;
  /** Called when the lock is released or lost, possibly more than once. */
  readonly onEnd: () => void;
}

export class Lease {
  readonly #lockKey: LockKey;
  readonly #safeMs: number;
  readonly #onEnd: () => void;
  /** Aborts when the holder has to stop: when the lock is lost, or when its release begins. */
  readonly #holding = new AbortController();
  /** Aborts when the lock is lost. */
  readonly #lost = new AbortController();
  #position: string;
  #age: Stopwatch;
  #timer: Timer | undefined;
  /** The latest renewal, if it is still running or has failed. */
  #renewal: { readonly write: LockWrite; readonly ended: Promise<void> } | undefined;
  #releasing: Promise<void> | undefined;

  constructor(lockKey: LockKey, { position, age, safeMs, onEnd }: LeaseTerms) {
    this.#lockKey = lockKey;
    this.#position = position;
    this.#age = age;
    this.#safeMs = safeMs;
    this.#onEnd = onEnd;
    this.#check();
  }

  /** Checks for expiry first, so that the signal is accurate even right after the program was frozen. */
  get signal(): AbortSignal {
    if (!this.#holding.signal.aborted) this.#loseIfExpired();
    return this.#holding.signal;
  }

  /** Deletes the lock's key. A repeated call waits for the first call to end, and never throws. */
  release(): Promise<void> {
    if (this.#releasing !== undefined) return this.#releasing.catch(() => {});
    this.#releasing = this.#release().finally(this.#onEnd);
    return this.#releasing;
  }

  async #release(): Promise<void> {
    this.#holding.abort();
    // Wait for a running renewal, because the delete is conditional on the position of the key's last write.
    await this.#renewal?.ended;
    this.#timer?.cancel();
    if (!this.#lost.signal.aborted) await this.#lockKey.delete(this.#position);
    else if (this.#renewal !== undefined) await this.#lockKey.undo(this.#renewal.write);
  }

  #check(): void {
    this.#loseIfExpired();
    if (this.#lost.signal.aborted) return;
    const { elapsedMs } = this.#age;
    const renewalMs = RENEWAL_SHARE * this.#safeMs;
    if (elapsedMs >= renewalMs && this.#renewal === undefined && !this.#holding.signal.aborted) {
      const write = this.#lockKey.prepareWrite(this.#position);
      this.#renewal = { write, ended: this.#renew(write) };
    }
    const nextEventMs = elapsedMs < renewalMs ? renewalMs : this.#safeMs;
    const delayMs = Math.min(CHECK_INTERVAL_MS, nextEventMs - elapsedMs);
    this.#timer = RUNTIME_TIMERS.setTimer(delayMs, () => this.#check());
  }

  async #renew(write: LockWrite): Promise<void> {
    try {
      const { position } = await withDeadline(this.#safeMs, this.#lost.signal, (deadline) =>
        this.#lockKey.send(write, deadline),
      );
      if (position === null) throw new CodedError('bad-request', 'no lock at ack=memory');
      this.#position = position;
      this.#age = write.age;
      this.#renewal = undefined;
    } catch (error) {
      this.#lose(error);
    }
  }

  #loseIfExpired(): void {
    if (this.#age.elapsedMs < this.#safeMs) return;
    const message = `${this.#lockKey.key} was not renewed in time, and may go to another client`;
    this.#lose(new CodedError('timeout', message, { status: 504 }));
  }

  #lose(reason: unknown): void {
    this.#timer?.cancel();
    this.#holding.abort(reason);
    this.#lost.abort(reason);
    this.#onEnd();
  }
}
