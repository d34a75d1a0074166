/** `ChangeLock` lets only one change of this node's role run at a time. */
import { Broadcast } from '../../base/async/broadcast.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';

export interface RoleChange {
  /**
   * The `search` for the primary runs about once a second. It is usually brief, so other changes can wait for
   * it.
   */
  readonly kind: 'search' | 'promotion' | 'other';
  /** Completes the message "the node is busy …". No logic depends on it. */
  readonly activity: string;
}

/** A request for a vote waits this long too, so keep it below that request's timeout. */
const WAIT_TIMEOUT_MS = 5_000;

export class ChangeLock {
  readonly #clock: Clock;
  readonly #busyError: (holder: RoleChange) => Error;
  readonly #released = new Broadcast();
  #holder: RoleChange | undefined;

  constructor(clock: Clock, busyError: (holder: RoleChange) => Error) {
    this.#clock = clock;
    this.#busyError = busyError;
  }

  get holder(): RoleChange | undefined {
    return this.#holder;
  }

  /** @throws the busy error if the lock is taken. */
  async run<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    if (this.#holder !== undefined) throw this.#busyError(this.#holder);
    this.#holder = change;
    try {
      return await work();
    } finally {
      this.#holder = undefined;
      this.#released.fire();
    }
  }

  /** Like `run`, but first waits up to `WAIT_TIMEOUT_MS` for a search to end. */
  async runAfterSearch<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    if (this.#holder?.kind === 'search') {
      const deadline = deadlineAfter(this.#clock, WAIT_TIMEOUT_MS, () => new Error('the deadline'));
      while (this.#holder?.kind === 'search' && !deadline.signal.aborted) {
        // After a timeout, `run` throws the more helpful busy error.
        await this.#released.next(deadline.signal).catch(() => {});
      }
      deadline.cancel();
    }
    return this.run(change, work);
  }
}
