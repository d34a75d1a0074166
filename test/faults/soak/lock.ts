import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import type { Tally } from './tally.ts';

const TTL_MS = 30_000;
const HOLD_MS = 500;
const RELEASE = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end`;

/** Takes the usual Redis lock if it is free. The release fails if another client has got the lock, too. */
export async function useLock(redis: Redis, tally: Tally): Promise<void> {
  const token = randomUUID();
  const sentMs = Date.now();
  if ((await tally.write(redis.set('lock', token, 'PX', TTL_MS, 'NX'))) !== 'OK') return;
  await sleep(HOLD_MS);
  const releasedCount = await tally.write(redis.eval(RELEASE, 1, 'lock', token));
  if (releasedCount === 0 && Date.now() - sentMs < TTL_MS / 2) {
    tally.noteWrongReply('a client has lost the lock before its deadline');
  }
}
