/** No server before Redis 7.0 is at hand, so these tests have the replies and the commands of Redis 5. */
import { expect } from 'chai';
import { GroupCopy } from '../../../lib/redis/export/group-copy.ts';
import type { RedisCommand, RedisConnection } from '../../../lib/redis/import/redis-connection.ts';
import { GroupReader } from '../../../lib/redis/import/redis-groups.ts';
import type { Clock } from '../../../lib/env/time/clock.ts';

const GROUP = {
  name: 'g',
  lastId: '2-0',
  entriesRead: null,
  consumers: [{ name: 'ann', seenMs: 970, activeMs: 970 }],
  pending: [{ id: '1-0', consumer: 'ann', deliveredMs: 900, deliveryCount: 3 }],
};

const replyOf = (...items: (string | number)[]): unknown[][] => [items];

describe('the consumer groups of a Redis that counts no entries', () => {
  it('are read without `entries-read` and `inactive`', async () => {
    const replies: Record<string, unknown> = {
      GROUPS: replyOf('name', 'g', 'consumers', 1, 'pending', 1, 'last-delivered-id', '2-0'),
      CONSUMERS: replyOf('name', 'ann', 'pending', 1, 'idle', 30),
      XPENDING: replyOf('1-0', 'ann', 100, 3),
    };
    const tryCall = async ([name, part]: RedisCommand) => replies[name === 'XINFO' ? part : name];
    const clock = { wallMs: () => 1_000 } as Clock;
    const reader = new GroupReader({ tryCall } as unknown as RedisConnection, 's', clock);
    expect(await reader.read()).to.deep.equal([GROUP]);
  });

  it('are written without the later options and subcommands', () => {
    const copy = new GroupCopy({ groups: [GROUP], entriesAdded: 2, maxDeletedId: '1-0' });
    expect(Array.from(copy.withPlaceholders([['2-0', 'f', 'v']]), ([id]) => id)).to.deep.equal([
      '1-0',
      '2-0',
    ]);
    expect(Array.from(copy.commands('s', '2-0', false), (words) => words.join(' '))).to.deep.equal([
      'XGROUP CREATE s g 2-0',
      'XREADGROUP GROUP g ann STREAMS s 0',
      'XCLAIM s g ann 0 1-0 TIME 900 RETRYCOUNT 3 FORCE JUSTID',
      'XDEL s 1-0',
    ]);
  });
});
