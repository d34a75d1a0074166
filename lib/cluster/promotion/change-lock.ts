/** Describes a change of this node's role. `ChangeLock` lets only one such change run at a time. */
import { Broadcast } from '../../base/async/broadcast.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';

export interface RoleChange {
  /**
   * The kind of change. `search` is the search for the primary, which runs about once a second.
   *
   * A search is usually brief. So a change that finds the lock held by a search can wait instead of failing.
   */
  readonly kind: 'search' | 'promotion' | 'other';
  /** The text that completes the message "the node is busy …". No logic depends on it. */
  readonly activity: string;
}

/**
 * How long a role change waits while the search for the primary holds the lock. A request for a vote waits
 * too, so keep this below that request's timeout.
 */
const WAIT_TIMEOUT_MS = 5_000;

export class ChangeLock {
  readonly #clock: Clock;
  readonly #busyError: (holder: RoleChange) => Error;
  readonly #released = new Broadcast();
  #holder: RoleChange | undefined;

  /** @param busyError creates the error that is thrown when a role change cannot get the lock. */
  constructor(clock: Clock, busyError: (holder: RoleChange) => Error) {
    this.#clock = clock;
    this.#busyError = busyError;
  }

  get holder(): RoleChange | undefined {
    return this.#holder;
  }

  /**
   * Runs `work` under the lock.
   * @throws the busy error if the lock is taken.
   */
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

  /**
   * Like `run`, but if the periodic search for the primary holds the lock, first waits up to
   * `WAIT_TIMEOUT_MS` for its release.
   */
  async runAfterSearch<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    if (this.#holder?.kind === 'search') {
      const deadline = deadlineAfter(this.#clock, WAIT_TIMEOUT_MS, () => new Error('the deadline'));
      while (this.#holder?.kind === 'search' && !deadline.signal.aborted) {
        // Ignore a timeout here. If the lock is still taken, `run` below throws a more helpful "busy" error.
        await this.#released.next(deadline.signal).catch(() => {});
      }
      deadline.cancel();
    }
    return this.run(change, work);
  }
}
