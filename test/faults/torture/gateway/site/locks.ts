/** All gateways race for one new lock after the other, in a cache that is over its bound. */
import { setTimeout as sleep } from 'node:timers/promises';

import { type LockTenure, checkLocks } from '../../../histories/locks.ts';
import { CACHE_DATABASE } from '../pages/cache.ts';
import type { Lane } from './lane.ts';

const PAUSE_MS_MAX = 1_000;
const HOLD_MS = 300;
/** This outlasts a race under any fault, and is short enough for eviction to spare the lock. */
const LIFETIME_SECONDS = '120';
const RELEASE =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

export function raceForLocks(lane: Lane): Promise<void> {
  const { current, previous } = lane.gateways;
  const clients = lane.connect(CACHE_DATABASE, [...current, previous]);
  let count = 0;
  return lane.repeat(PAUSE_MS_MAX, async () => {
    const key = `lock:${(count += 1)}`;
    const tenures: LockTenure[] = [];
    await Promise.all(
      [0, HOLD_MS].flatMap((delayMs) =>
        clients.map(async (client) => {
          const owner = `${client.gatewayName} after ${delayMs} ms`;
          await sleep(delayMs);
          if ((await client.call('SET', key, owner, 'NX', 'EX', LIFETIME_SECONDS)) === 'OK') {
            tenures.push({ holder: owner, fromMs: performance.now(), untilMs: Infinity });
          }
        }),
      ),
    );
    for (const { message } of checkLocks(tenures)) {
      lane.tally.report({ kind: 'held-twice', key, detail: message });
    }
    if (tenures.length === 0) return;
    lane.tally.count('locks');
    await lane.random.pick(clients).send('EVAL', RELEASE, '1', key, tenures[0]!.holder);
  });
}
