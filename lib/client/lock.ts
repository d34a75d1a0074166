/**
 * A distributed lock, stored as a key with a TTL. The holder renews the key regularly. Each renewal is a
 * conditional write, which succeeds only if no other client has written the key since the holder did.
 */
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, Change, SetOptions, WriteOptions, Written } from './call-types.ts';
import { PreconditionFailed } from './errors.ts';
import { Deadline, msOf, sleep } from './time.ts';
import type { WatchOptions } from './watch.ts';

/** Options for taking a lock. `timeout` and `signal` end the wait for the lock, but do not release it. */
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

/** The members of `Client` that a lock needs. */
interface LockClient {
  readonly position: string | undefined;
  at(position: string | undefined): LockClient;
  get(key: string, options: CallOptions): Promise<string | undefined>;
  set(key: string, value: string, options: SetOptions & CallOptions): Promise<Written>;
  del(key: string, options: WriteOptions): Promise<boolean>;
  watch(options: WatchOptions): AsyncIterable<Change>;
}

/**
 * The holder treats its lock as lost after this fraction of the TTL without a renewal. The margin is needed
 * because the cluster's clock may run faster than the holder's, and expire the key early.
 */
const SAFE_TTL_SHARE = 0.95;

/** Acquires the lock, and keeps renewing it. Once the lock is acquired, `waitSignal` has no effect. */
export async function takeLock(
  db: LockClient,
  key: string,
  { ttl = '30s', ack }: LockOptions,
  waitSignal: AbortSignal,
): Promise<Lock> {
  const ttlMs = msOf(ttl);
  /**
   * Writes the lock's key. Returns the write's position, and for how many more milliseconds the lock is
   * safely held.
   */
  const write = async (
    ifPosition: string | null,
    signal: AbortSignal,
  ): Promise<readonly [string, number]> => {
    const sentMs = performance.now();
    const { position } = await db.set(key, 'held', { ttl, ack, ifPosition, signal, timeout: '1d' });
    if (!position) throw new CodedError('bad-request', 'no lock at ack=memory');
    return [position, Math.max(0, sentMs + SAFE_TTL_SHARE * ttlMs - performance.now())];
  };
  const take = async (): ReturnType<typeof write> => {
    for (;;) {
      const taken = await write(null, waitSignal).catch(unlessRefused);
      if (taken !== undefined && taken[1] > 0) return taken;
      // Someone else holds the lock, so wait until its key is deleted: read the key, then watch for changes
      // after that read.
      //
      // Use a separate client, which tracks its own log position. Other calls on the shared `db` could move
      // its position past the deletion before the watch starts. The watch would then miss the deletion.
      const own = db.at(db.position);
      if ((await own.get(key, { signal: waitSignal })) === undefined) continue;
      for await (const { deleted } of own.watch({ key, after: own.position, signal: waitSignal })) {
        if (deleted !== undefined) break;
      }
    }
  };

  const [position, safeMs] = await take();
  const lease = new Deadline(safeMs);
  const holding = new Deadline(0, lease.signal);
  holding.set();
  let ifPosition = position;
  const renew = async (leftMs: number): Promise<never> => {
    for (;;) {
      await sleep(leftMs / 3, holding.signal);
      // Renew the lock. `release` does not abort this write, but waits for it. `release` deletes the key only
      // if the key is unchanged since the last renewal, so it needs this write's position.
      [ifPosition, leftMs] = await write(ifPosition, lease.signal);
      lease.set(leftMs);
    }
  };
  const renewing = renew(safeMs).catch((error: unknown) => lease.abort(error));
  const release = async (): Promise<void> => {
    if (holding.signal.aborted) return;
    holding.abort();
    await renewing;
    await db.del(key, { ifPosition, ack }).catch(unlessRefused);
  };
  return { signal: holding.signal, position, release, [Symbol.asyncDispose]: release };
}

function unlessRefused(error: unknown): undefined {
  if (!(error instanceof PreconditionFailed)) throw error;
}
