/**
 * The commands of libraries that the tests can't install, as read from their sources. The handshakes of
 * their Redis clients are not replayed.
 */
import { expect } from 'chai';
import type { ChainableCommander, Redis } from 'ioredis';

/** A replay stores an entry, and returns a later request that checks, changes and deletes the entry. */
export type Replay = (redis: Redis, id: number) => Promise<LaterRequest>;
type LaterRequest = (redis: Redis) => Promise<void>;

/** Replays Spring Session's `RedisSessionRepository`: a visit, a login that changes the id, and a logout. */
export const springSession: Replay = async (first, id) => {
  const key = `spring:session:sessions:${id}`;
  const deadlineMs = Date.now() + 1_800_000;
  const session = {
    creationTime: binary(Date.now()),
    lastAccessedTime: binary(Date.now()),
    maxInactiveInterval: binary(1_800),
    'sessionAttr:savedRequest': binary(`/orders/${id}`),
  };
  expect(await first.hmset(key, session)).to.equal('OK');
  expect(await first.pexpireat(key, deadlineMs)).to.equal(1);

  return async (redis) => {
    const newKey = `${key}-logged-in`;
    // Spring removes an attribute by writing an empty value.
    const changes = { 'sessionAttr:user': binary('ann'), 'sessionAttr:savedRequest': Buffer.alloc(0) };
    expect(await redis.hgetallBuffer(key)).to.deep.equal(session);
    expect(await redis.exists(key)).to.equal(1);
    await redis.rename(key, newKey);
    await redis.hmset(newKey, changes);
    // The gateway extends a deadline by the time that its write takes.
    expect(await redis.pexpiretime(newKey)).to.be.closeTo(deadlineMs, 60_000);
    expect(await redis.pexpireat(newKey, deadlineMs + 1_000)).to.equal(1);
    expect(await redis.hgetall(key)).to.deep.equal({});
    expect(await redis.hgetallBuffer(newKey)).to.deep.equal({ ...session, ...changes });
    expect(await redis.del(newKey)).to.equal(1);
  };
};

const STORE_WITH_DEADLINE = `
  redis.call('HSET', KEYS[1], unpack(ARGV, 2))
  return redis.call('EXPIRE', KEYS[1], ARGV[1])`;

/** Replays ASP.NET's `RedisCache`. Its older versions write in a script, and newer ones in a pipeline. */
export const aspNetCache: Replay = async (first, id) => {
  const key = `aspnet:${id}`;
  const entry = { absexp: Buffer.from('-1'), sldexp: Buffer.from('12000000000'), data: binary(id) };
  if (id % 2 === 0) {
    expect(await first.eval(STORE_WITH_DEADLINE, 1, key, 1_200, ...Object.entries(entry).flat())).to.equal(1);
  } else {
    expect(await repliesOf(first.pipeline().hmset(key, entry).expire(key, 1_200))).to.deep.equal(['OK', 1]);
  }

  return async (redis) => {
    expect(await redis.ttl(key)).to.be.within(1, 1_200);
    expect(await redis.hmget(key, 'absexp', 'sldexp')).to.deep.equal(['-1', '12000000000']);
    expect(await redis.expire(key, 1_200)).to.equal(1);
    expect(await redis.hmgetBuffer(key, ...Object.keys(entry))).to.deep.equal(Object.values(entry));
    expect(await redis.unlink(key)).to.equal(1);
    expect(await redis.hmget(key, ...Object.keys(entry))).to.deep.equal([null, null, null]);
  };
};

/** Replays the `PhpRedis` cache backend of Drupal's redis module, with the counters of its cache tags. */
export const drupalCache: Replay = async (first, id) => {
  const key = `drupal:render:page${id}`;
  const tagKey = `drupal:cachetags:node:${id}`;
  const entry = {
    cid: `page${id}`,
    created: String(Date.now() / 1_000),
    expire: '-1',
    tags: `node:${id}`,
    valid: '1',
    checksum: '0',
    data: 'O:4:"Page":1:{s:8:"\0*\0title";s:5:"Café";}',
    serialized: '1',
  };
  expect(await first.mget(tagKey)).to.deep.equal([null]);
  expect(await repliesOf(first.pipeline().hmset(key, entry).expire(key, 86_400))).to.deep.equal(['OK', 1]);

  return async (redis) => {
    expect(await repliesOf(redis.pipeline().hgetall(key).hgetall(`${key}-missing`))).to.deep.equal([
      entry,
      {},
    ]);
    expect(await repliesOf(redis.multi().incr(tagKey))).to.deep.equal([1]);
    expect(await redis.mget(tagKey)).to.deep.equal(['1']);
    expect(await redis.hget(key, 'valid')).to.equal('1');
    expect(await redis.hset(key, 'valid', 0)).to.equal(0);
    expect(await redis.hgetall(key)).to.deep.equal({ ...entry, valid: '0' });
    expect(await redis.ttl(key)).to.be.within(1, 86_400);
    expect(await redis.del(key)).to.equal(1);
  };
};

/** Stands in for a serialized object, which is not UTF-8. */
function binary(value: string | number): Buffer {
  return Buffer.from(`\xac\xed\x00\x05${value}`, 'latin1');
}

async function repliesOf(commands: ChainableCommander): Promise<unknown[]> {
  return (await commands.exec())!.map(([error, reply]) => error ?? reply);
}
