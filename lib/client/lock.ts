/**
 * A distributed lock, stored as a key with a TTL. The holder renews it regularly, on the condition that no
 * other client has written the key since.
 */
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, WriteOptions } from './call-types.ts';
import { KEY } from './calls/arguments.ts';
import { Acquisition } from './locks/acquisition.ts';
import { Lease } from './locks/lease.ts';
import { LockKey } from './locks/lock-key.ts';
import type { Session } from './session.ts';
import { withDeadline } from './time/deadline.ts';
import { msOf } from './time/duration.ts';

/**
 * Options for taking a lock. `timeout` and `signal` end the wait for the lock, but do not release it. With a
 * `timeout` of `0s`, the client makes one attempt and does not wait for another holder.
 */
export interface LockOptions extends CallOptions, Pick<WriteOptions, 'ack'> {
  /** If the holder dies, the lock becomes free this long after its last renewal. Default: `30s`. */
  readonly ttl?: string;
}

export interface Lock extends AsyncDisposable {
  /**
   * Tells the holder to stop using the lock. This signal aborts when the lock is released or is about to
   * expire, and always before another client can acquire the lock.
   */
  readonly signal: AbortSignal;
  /**
   * The log position at which the lock was acquired. Use it as a fencing token: each new holder gets a later
   * position. A resource that the lock protects can compare the tokens with `comparePositions`, and refuse
   * requests from earlier holders.
   */
  readonly position: string;
  release(): Promise<void>;
}

/**
 * The holder treats its lock as lost after this fraction of the TTL without a renewal, because the cluster's
 * clock may run faster than its own.
 */
const SAFE_TTL_SHARE = 0.95;

/** Acquires the lock that is stored at `key`, and keeps renewing it. */
export async function takeLock(session: Session, key: string, options: LockOptions): Promise<Lock> {
  KEY(key, 'name');
  const { ttl = '30s', ack, signal } = options;
  if (ack === 'memory') throw new CodedError('bad-request', 'no lock at ack=memory');
  const safeMs = SAFE_TTL_SHARE * msOf(ttl);
  const lockKey = new LockKey(session, key, ttl, ack);
  const { nodes } = session;
  const waits = nodes.timeoutMsOf(options) > 0;
  // The single attempt of a caller that does not wait gets the client's default timeout.
  const terms = await withDeadline(nodes.timeoutMsOf(waits ? options : {}), signal, (deadline) =>
    new Acquisition({ lockKey, queue: nodes.lockQueue, deadline, waits, safeMs, ack }).run(),
  );
  const lease = new Lease(lockKey, terms);
  const release = (): Promise<void> => lease.release();
  return {
    get signal() {
      return lease.signal;
    },
    position: terms.position,
    release,
    [Symbol.asyncDispose]: release,
  };
}
