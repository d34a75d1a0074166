/** Acquires a lock. A caller first waits behind this program's earlier callers, and then takes the lock's key. */
import { CodedError, isShiplogError } from '../../base/coded-error.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { OutcomeUnknown, PreconditionFailed } from '../errors.ts';
import type { KeyQueue, LeaveQueue } from '../queues/key-queue.ts';
import type { Deadline } from '../time/deadline.ts';
import type { LeaseTerms } from './lease.ts';
import type { LockKey, LockWrite } from './lock-key.ts';

export interface AcquisitionOptions {
  readonly lockKey: LockKey;
  readonly queue: KeyQueue;
  readonly deadline: Deadline;
  /** If false, the acquisition fails at once when the lock is held. */
  readonly waits: boolean;
  /** See `LeaseTerms.safeMs`. */
  readonly safeMs: number;
  readonly ack: AckLevel | undefined;
}

/** On failure, `run` throws a `timeout` that says why, the signal's reason, or a node's permanent error. */
export class Acquisition {
  readonly #options: AcquisitionOptions;
  /** Says why the lock has not been acquired so far. */
  #obstacle: string | undefined;

  constructor(options: AcquisitionOptions) {
    this.#options = options;
  }

  async run(): Promise<LeaseTerms> {
    const leaveQueue = await this.#enterQueue();
    try {
      return { ...(await this.#acquireKey()), safeMs: this.#options.safeMs, onEnd: leaveQueue };
    } catch (error) {
      leaveQueue();
      throw error;
    }
  }

  async #enterQueue(): Promise<LeaveQueue> {
    const { lockKey, queue, deadline, waits } = this.#options;
    const mayEnter = waits || !queue.isBusy(lockKey.key);
    const leaveQueue = mayEnter ? await queue.enter(lockKey.key, deadline) : undefined;
    if (leaveQueue !== undefined) return leaveQueue;
    throw this.#failure('it is held or awaited by another caller in this program');
  }

  async #acquireKey(): Promise<Pick<LeaseTerms, 'position' | 'age'>> {
    const { lockKey, deadline, waits, safeMs } = this.#options;
    do {
      const write = lockKey.prepareWrite(null);
      const position = await this.#attempt(write);
      if (position === undefined) {
        this.#noteHeld(undefined);
        if (waits) await lockKey.untilFree(deadline, (expires) => this.#noteHeld(expires));
        else this.#noteHeld((await lockKey.read(deadline))?.expires);
      } else if (write.age.elapsedMs < safeMs) {
        return { position, age: write.age };
      } else {
        // The response came so late that the key may have expired, so the lock is not safe to use.
        this.#obstacle = 'the confirmation took longer than the ttl';
        await lockKey.undo(write);
      }
    } while (waits && !deadline.isOver);
    throw this.#failure(this.#obstacle!);
  }

  /** Sends the write. Returns its position, or undefined if another client holds the lock. */
  async #attempt(write: LockWrite): Promise<string | undefined> {
    const { lockKey, deadline } = this.#options;
    const written = await lockKey.send(write, deadline).catch(async (error: unknown) => {
      if (!(error instanceof PreconditionFailed)) throw await this.#cleanUpAfter(write, error);
    });
    if (written?.position !== null) return written?.position;
    await lockKey.undo(write);
    throw new CodedError('bad-request', 'no lock at ack=memory');
  }

  /** Releases the lock if the failed write may have acquired it. Returns the error to throw. */
  async #cleanUpAfter(write: LockWrite, error: unknown): Promise<unknown> {
    const { lockKey, deadline, ack } = this.#options;
    const isUncertain = error instanceof OutcomeUnknown || deadline.signal?.aborted === true;
    const isStored = isUncertain && (await lockKey.undo(write));
    if (isStored && ack !== undefined && ack !== 'local') {
      return this.#failure(`the primary stored it, but no replica confirms it in time (ack ${ack})`, error);
    }
    const cause = error instanceof OutcomeUnknown ? (error.cause ?? error) : error;
    const isTransient = isShiplogError(cause) && cause.status >= 500 && cause.code !== 'disk-full';
    if (isTransient) return this.#failure(cause.message, cause);
    return isStored ? cause : error;
  }

  #noteHeld(expires: string | undefined): void {
    this.#obstacle = `it is held ${expires === undefined ? 'by another client' : `until ${expires}`}`;
  }

  #failure(reason: string, cause?: unknown): unknown {
    const { lockKey, deadline } = this.#options;
    return deadline.errorOf(`${lockKey.key} was not acquired: ${reason}`, cause);
  }
}
