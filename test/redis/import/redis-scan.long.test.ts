import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { stub } from 'sinon';
import { LIMITS } from '../../../lib/base/limits.ts';
import { ImportNotices } from '../../../lib/tools/import/import-choices.ts';
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import type { CollectionRules } from '../../../lib/redis/import/redis-collections.ts';
import { RedisConnection } from '../../../lib/redis/import/redis-connection.ts';
import { scanEntries } from '../../../lib/redis/import/redis-scan.ts';
import type { SortOptions } from '../../../lib/tools/import/sort/scratch-sort.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';

describe('a scan of Redis, while another client writes', () => {
  let redis: RedisServer;

  before(async function () {
    requires(this, 'redis-server');
    redis = await RedisServer.start();
  });

  after(() => redis?.[Symbol.asyncDispose]());

  beforeEach(() => redis.client.set('k', 'old'));

  /** Scans the only key, `k`, and runs `change` just before or after each `command` for it. */
  async function scanWith(
    command: string,
    change: () => Promise<unknown>,
    when: 'before' | 'after' = 'before',
    collections: CollectionRules = { bytesMax: 1_024 },
  ) {
    using connection = await RedisConnection.open(parseRedisUrl(redis.url), undefined);
    const pipeline = connection.pipeline.bind(connection);
    stub(connection, 'pipeline').callsFake(async (commands) => {
      const replies: unknown[] = [];
      for (const each of commands) {
        if (each[0] === command && when === 'before') await change();
        replies.push(...(await pipeline([each])));
        if (each[0] === command && when === 'after') await change();
      }
      return replies;
    });
    const notices = new ImportNotices();
    const scan = scanEntries(connection, {
      pattern: '*',
      addedPrefix: '',
      collections,
      notices,
      clock: new FakeClock(),
    });
    return { entries: (await Readable.from(scan).toArray()).flat(), notices: notices.lines };
  }

  for (const command of ['TYPE', 'STRLEN', 'GET']) {
    it(`leaves out a key that expires before ${command}`, async () => {
      expect(await scanWith(command, () => redis.client.pexpireat('k', 1))).to.deep.equal({
        entries: [],
        notices: ['left out, expired or deleted during the import: "k"'],
      });
    });
  }

  for (const command of ['STRLEN', 'GET']) {
    it(`leaves out a key that becomes a list before ${command}`, async () => {
      const change = () => redis.client.multi().del('k').rpush('k', 'item').exec();
      expect(await scanWith(command, change)).to.deep.equal({
        entries: [],
        notices: ['left out, changed to another type during the import: "k"'],
      });
    });
  }

  for (const [reason, change] of Object.entries({
    'expired or deleted during the import': () => redis.client.del('k'),
    'changed to another type during the import': () => redis.client.set('k', 'text'),
    'hash larger than 1.0 KiB': () => redis.client.hset('k', 'field', 'x'.repeat(2_000)),
  })) {
    for (const command of ['HLEN', 'MEMORY', 'HGETALL']) {
      it(`leaves out a hash that changes before ${command}: ${reason}`, async () => {
        await redis.client.multi().del('k').hset('k', 'field', '1').exec();
        const { entries, notices } = await scanWith(command, change);
        expect([entries, notices[0]]).to.deep.equal([[], `left out, ${reason}: "k"`]);
      });
    }
  }

  describe('a large set', () => {
    const rules = { bytesMax: undefined };

    beforeEach(() => {
      const members = Array.from({ length: 10_001 }, (_, index) => String(index).padStart(110, 'x'));
      return redis.client.multi().del('k').sadd('k', members).exec();
    });

    for (const [notice, change] of Object.entries({
      'left out, expired or deleted during the import': () => redis.client.del('k'),
      'left out, changed to another type during the import': () => redis.client.set('k', 'text'),
      'changed while it was read in steps': () => redis.client.spop('k', 100),
    })) {
      it(`is reported: ${notice}`, async () => {
        expect((await scanWith('SSCAN', change, 'after', rules)).notices).to.deep.equal([`${notice}: "k"`]);
      });
    }
  });

  describe('a list or stream that is read in steps', () => {
    const rules = { bytesMax: undefined };
    const elements = Array.from({ length: 10_001 }, (_, index) => String(index));
    const fills = {
      LRANGE: () =>
        redis.client
          .multi()
          .del('k')
          .rpush('k', ...elements)
          .exec(),
      XRANGE: () => redis.client.multi().del('k').xadd('k', '*', 'a', '1').exec(),
    };

    for (const [command, notice, change] of [
      ['LRANGE', 'left out, expired or deleted during the import', () => redis.client.del('k')],
      ['XRANGE', 'left out, expired or deleted during the import', () => redis.client.del('k')],
      ['LRANGE', 'left out, changed to another type during the import', () => redis.client.set('k', 'text')],
      ['XRANGE', 'left out, changed to another type during the import', () => redis.client.set('k', 'text')],
      ['LRANGE', 'changed while it was read in steps', () => redis.client.rpoplpush('k', 'k')],
      ['XRANGE', 'changed while it was read in steps', () => redis.client.xadd('k', '*', 'a', '2')],
    ] as const) {
      it(`is reported after ${command}: ${notice}`, async () => {
        await fills[command]();
        const { entries, notices } = await scanWith(command, change, 'after', rules);
        expect(notices[0]).to.equal(`${notice}: "k"`);
        expect(entries.some(({ key }) => key === 'k')).to.equal(!notice.startsWith('left out'));
      });
    }
  });

  it('leaves out a value that grows too large after it was measured', async () => {
    expect(await scanWith('GET', () => redis.client.setrange('k', LIMITS.valueBytesMax, 'x'))).to.deep.equal({
      entries: [],
      notices: ['left out, value larger than 16.0 MiB: "k"'],
    });
  });

  it('takes the new value of a key together with its new deadline', async () => {
    const expiresAtMs = Date.now() + 3_600_000;
    const { entries } = await scanWith('GET', () => redis.client.set('k', 'new', 'PXAT', expiresAtMs));
    expect(entries).to.deep.equal([{ key: 'k', value: 'new', pages: undefined, expiresAtMs }]);
  });

  it('copies a key whose deadline is renewed all the time', async () => {
    let expiresAtMs = Date.now();
    const { entries } = await scanWith('GET', () => redis.client.pexpireat('k', (expiresAtMs += 60_000)));
    expect(entries).to.deep.equal([{ key: 'k', value: 'old', pages: undefined, expiresAtMs }]);
  });

  it('does not give the old value of a key the deadline of its new value', async () => {
    const expiresAtMs = Date.now() + 3_600_000;
    const change = () => redis.client.set('k', 'new', 'PXAT', expiresAtMs);
    const { entries } = await scanWith('GET', change, 'after');
    expect(entries).to.deep.equal([{ key: 'k', value: 'new', pages: undefined, expiresAtMs }]);
  });
});

describe('the order of a scan of Redis', () => {
  const keys = Array.from({ length: 2_500 }, (_, index) => `key:${index}`).toSorted();
  let redis: RedisServer;

  before(async function () {
    requires(this, 'redis-server');
    redis = await RedisServer.start();
    await redis.client.mset(new Map(keys.map((key) => [key, '1'])));
  });

  after(() => redis?.[Symbol.asyncDispose]());

  async function scan(sort: SortOptions, { repeatsNames = false } = {}) {
    using connection = await RedisConnection.open(parseRedisUrl(redis.url), undefined);
    const call = connection.call.bind(connection);
    stub(connection, 'call').callsFake(async (command) => {
      const [cursor, names] = (await call(command)) as [string, string[]];
      return [cursor, repeatsNames ? [...names, ...names] : names];
    });
    const notices = new ImportNotices();
    const options = { pattern: '*', addedPrefix: '', notices, clock: new FakeClock(), sort };
    const entries = (await Readable.from(scanEntries(connection, options)).toArray()).flat();
    return { keys: entries.map(({ key }) => key), notices: notices.lines };
  }

  it('is that of the keys, each once, also if their names exceed the memory for sorting', async () => {
    expect(await scan({ directory: tmpdir(), runBytes: 5_000 }, { repeatsNames: true })).to.deep.equal({
      keys,
      notices: [],
    });
  });

  it('is sorted in parts if no temporary file can be written', async () => {
    const result = await scan({ directory: join(import.meta.filename, 'no-directory'), runBytes: 5_000 });
    expect(result.keys).to.have.members(keys);
    expect(result.notices.join()).to.include('sorted in parts').and.include('--scratch-dir');
  });
});
