/** The requests that take, renew, watch and delete the key of one lock. */
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { ReadValue, Written } from '../call-types.ts';
import * as calls from '../calls/calls.ts';
import { PositionCompacted, PositionLost, PreconditionFailed } from '../errors.ts';
import { Session } from '../session.ts';
import { type Deadline, waitAtMost } from '../time/deadline.ts';
import { Stopwatch } from '../time/stopwatch.ts';
import { watch } from '../watch.ts';

/** One conditional write of a lock's key. Sending the write again does not execute it again. */
export interface LockWrite {
  /** The position of the key's last write for a renewal, or null to take a free lock. */
  readonly ifPosition: string | null;
  readonly idempotencyKey: string;
  /** Starts before the write is first sent, and therefore before the key's TTL does. */
  readonly age: Stopwatch;
}

/** `undo` holds up its caller for at most this long, and then continues in the background. */
const UNDO_WAIT_MS = 500;

export class LockKey {
  readonly key: string;
  readonly #session: Session;
  readonly #ttl: string;
  readonly #ack: AckLevel | undefined;

  constructor(session: Session, key: string, ttl: string, ack: AckLevel | undefined) {
    this.#session = session;
    this.key = key;
    this.#ttl = ttl;
    this.#ack = ack;
  }

  prepareWrite(ifPosition: string | null): LockWrite {
    return { ifPosition, idempotencyKey: this.#session.nodes.newIdempotencyKey(), age: new Stopwatch() };
  }

  /**
   * Sends a write that takes or renews the lock.
   * @throws PreconditionFailed if another client holds the lock.
   */
  send(write: LockWrite, deadline: Deadline): Promise<Written> {
    return this.#session.send(this.#callOf(write, this.#ack), deadline);
  }

  /** Deletes the key, unless another client has written the key since `position`. */
  async delete(position: string, ack = this.#ack): Promise<void> {
    try {
      await this.#session.run({ ...calls.del(this.key, { ifPosition: position, ack }), lane: 'lock' }, {});
    } catch (error) {
      if (!(error instanceof PreconditionFailed)) throw error;
    }
  }

  /**
   * Makes sure that a write with an unknown outcome does not leave the lock held. Never throws: if the nodes
   * can't be reached, the key expires by itself.
   * @returns whether the primary is known to have stored the write.
   */
  async undo(write: LockWrite): Promise<boolean> {
    let isStored = false;
    const undoing = async (): Promise<void> => {
      // Repeat the write to learn its position. The repeat also keeps a delayed first attempt from executing
      // later. Do not wait for replicas, because the first attempt may have failed while waiting for them.
      const { position } = await this.#session.run(this.#callOf(write, 'local'), {});
      isStored = true;
      if (position !== null) await this.delete(position, 'local');
    };
    await waitAtMost(
      UNDO_WAIT_MS,
      undoing().catch(() => {}),
    );
    return isStored;
  }

  read(deadline: Deadline): Promise<ReadValue | undefined> {
    return this.#session.send(calls.get(this.key), deadline);
  }

  /**
   * Waits until the lock may be free.
   * @param onHeld is called with the key's expiry time whenever the holder has taken or renewed the lock.
   */
  async untilFree(deadline: Deadline, onHeld: (expires: string | undefined) => void): Promise<void> {
    // Other calls could advance the shared session past the key's deletion, which the watch would then miss.
    const own = new Session(this.#session.nodes);
    own.note(this.#session.position);
    const watching = new AbortController();
    const removeListener = deadline.onEnd(() => watching.abort());
    try {
      const found = await own.send(calls.get(this.key), deadline);
      if (found === undefined) return;
      onHeld(found.expires);
      const limits = { signal: watching.signal, timeout: deadline.leftDuration };
      for await (const change of watch(own, { key: this.key, after: own.position, ...limits })) {
        if (change.deleted !== undefined) return;
        onHeld(change.expires);
      }
    } catch (error) {
      // If the watch's position is gone from the log, the lock may be free. Let the caller try to take it.
      const isPositionGone = error instanceof PositionLost || error instanceof PositionCompacted;
      if (!isPositionGone && !deadline.isOver) throw error;
    } finally {
      removeListener();
    }
  }

  #callOf({ ifPosition, idempotencyKey }: LockWrite, ack: AckLevel | undefined): calls.Call<Written> {
    return {
      ...calls.set(this.key, 'held', { ttl: this.#ttl, ack, ifPosition }),
      idempotencyKey,
      lane: 'lock',
    };
  }
}
