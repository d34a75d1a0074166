/**
 * A lock is a key that expires. Its holder writes it again and again, each time on the condition that its own
 * last write is still there.
 */
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, WriteOptions } from './call-types.ts';
import type { Client } from './client.ts';
import { PreconditionFailed } from './errors.ts';
import { Deadline, msOf, sleep } from './time.ts';

/** `timeout` and `signal` end the wait for the lock, not the lock. */
export interface LockOptions extends CallOptions, Pick<WriteOptions, 'ack'> {
  /** So long after its last renewal the lock of a holder that has died is free again. Default: `30s`. */
  readonly ttl?: string;
}

export interface Lock extends AsyncDisposable {
  /** Aborts before anybody else can get the lock, and when it is released. */
  readonly signal: AbortSignal;
  /** Later for each holder: a resource can refuse earlier ones (`comparePositions`). */
  readonly position: string;
  release(): Promise<void>;
}

/** The time of the cluster may run a little faster than this machine's. */
const SURE_SHARE = 0.95;

/** @param patience ends the wait. */
export async function takeLock(
  db: Client,
  key: string,
  { ttl = '30s', ack }: LockOptions,
  patience: AbortSignal,
): Promise<Lock> {
  const ttlMs = msOf(ttl);
  /** @returns the position, and for how long the key is certain to stay. */
  const write = async (
    ifPosition: string | null,
    signal: AbortSignal,
  ): Promise<readonly [string, number]> => {
    const sentMs = performance.now();
    const { position } = await db.set(key, 'held', { ttl, ack, ifPosition, signal, timeout: '1d' });
    if (!position) throw new CodedError('bad-request', 'no lock at ack=memory');
    return [position, Math.max(0, sentMs + SURE_SHARE * ttlMs - performance.now())];
  };
  const take = async (): ReturnType<typeof write> => {
    for (;;) {
      const taken = await write(null, patience).catch(unlessRefused);
      if (taken !== undefined && taken[1] > 0) return taken;
      // Its own position: other calls of the client move theirs beyond the delete.
      const own = db.at(db.position);
      if ((await own.get(key, { signal: patience })) === undefined) continue;
      for await (const { deleted } of own.watch({ key, after: own.position, signal: patience })) {
        if (deleted !== undefined) break;
      }
    }
  };

  const [position, sureMs] = await take();
  const lease = new Deadline(sureMs);
  const holding = new Deadline(0, lease.signal);
  holding.set();
  let ifPosition = position;
  const renew = async (leftMs: number): Promise<never> => {
    for (;;) {
      await sleep(leftMs / 3, holding.signal);
      // A release waits for this write: it has to know the last position.
      [ifPosition, leftMs] = await write(ifPosition, lease.signal);
      lease.set(leftMs);
    }
  };
  const renewing = renew(sureMs).catch((error: unknown) => lease.abort(error));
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
