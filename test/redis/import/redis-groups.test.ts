import { expect } from 'chai';
import type { Clock } from '../../../lib/env/time/clock.ts';
import { areSound } from '../../../lib/redis/collections/stream-groups.ts';
import type { RedisCommand, RedisConnection } from '../../../lib/redis/import/redis-connection.ts';
import { GroupReader } from '../../../lib/redis/import/redis-groups.ts';

describe('GroupReader', () => {
  it('keeps an entry that XNACK has released, and one whose consumer is deleted during the read', async () => {
    // Redis 8.8 gives a released entry the empty owner and the idle time -1, and with FATAL the highest count.
    const replies: Record<string, unknown> = {
      GROUPS: [['name', 'g', 'last-delivered-id', '2-0', 'entries-read', 2]],
      XPENDING: [
        ['1-0', '', -1, 2 ** 63],
        ['2-0', 'ann', 100, 1],
      ],
      CONSUMERS: [],
    };
    const tryCall = async ([name, part]: RedisCommand) => replies[name === 'XINFO' ? part : name];
    const clock = { wallMs: () => 1_000 } as Clock;
    const groups = await new GroupReader({ tryCall } as unknown as RedisConnection, 's', clock).read();
    expect(groups[0]!.pending).to.deep.equal([
      { id: '1-0', consumer: '', deliveredMs: 0, deliveryCount: Number.MAX_SAFE_INTEGER },
      { id: '2-0', consumer: 'ann', deliveredMs: 900, deliveryCount: 1 },
    ]);
    expect(areSound(groups)).to.equal(true);
  });
});
