/** All gateways race for one new lock after the other, in a cache that is over its bound. */
import { setTimeout as sleep } from 'node:timers/promises';

import type { Finding } from '../../checks/history-check.ts';
import { CACHE_DATABASE } from '../pages/cache.ts';
import type { Lane } from './lane.ts';

const PAUSE_MS_MAX = 1_000;
const HOLD_MS = 300;
/** This outlasts a race under any fault, and is short enough for eviction to spare the lock. */
const LIFETIME_SECONDS = '120';
const RELEASE =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

export function raceForLocks(lane: Lane): Promise<void> {
  const { current, previous, oldest } = lane.gateways;
  const clients = lane.connect(CACHE_DATABASE, [...current, previous, oldest]);
  let count = 0;
  return lane.repeat(PAUSE_MS_MAX, async () => {
    const key = `lock:${(count += 1)}`;
    const holders: string[] = [];
    await Promise.all(
      [0, HOLD_MS].flatMap((delayMs) =>
        clients.map(async (client) => {
          const owner = `${client.gatewayName} after ${delayMs} ms`;
          await sleep(delayMs);
          if ((await client.call('SET', key, owner, 'NX', 'EX', LIFETIME_SECONDS)) === 'OK') {
            holders.push(owner);
          }
        }),
      ),
    );
    lane.tally.report(checkHolders(key, holders));
    if (holders.length === 0) return;
    lane.tally.count('locks');
    await lane.random.pick(clients).send('EVAL', RELEASE, '1', key, holders[0]!);
  });
}

export function checkHolders(key: string, holders: readonly string[]): Finding | undefined {
  if (holders.length <= 1) return undefined;
  return { kind: 'held-twice', key, detail: `was granted to ${holders.join(' and to ')}` };
}
