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
   * Aborts when the lock is released or is about to be lost. It always aborts before another client can get
   * the lock.
   */
  readonly signal: AbortSignal;
  /**
   * The log position at which the lock was acquired, for use as a fencing token. Each new holder gets a later
   * position, so a resource can refuse earlier holders with `comparePositions`.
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

/** Acquires the lock and starts to renew it. `waitSignal` aborts only the wait for the lock. */
export async function takeLock(
  db: LockClient,
  key: string,
  { ttl = '30s', ack }: LockOptions,
  waitSignal: AbortSignal,
): Promise<Lock> {
  const ttlMs = msOf(ttl);
  /** Writes the lock's key. Returns the write's position, and how many ms the key is certain to remain. */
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
      // Someone else holds the lock. Read its key, then watch from the position of that read until the key is
      // deleted. Do both on a separate client. On the shared `db`, other calls could advance the position
      // past the deletion before the watch starts, and the watch would miss it.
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
      // Renew the lock. `release` lets this write finish instead of aborting it, because it needs the write's
      // position: it deletes the key only if the key is still at that position.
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
