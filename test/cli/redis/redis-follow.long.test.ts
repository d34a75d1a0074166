import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { type LocalGateway, startLocalGateway } from '../../redis/local-gateway.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { type Finished, shiplog } from '../shiplog-process.ts';
import { type Call, Following, INTO_DATABASE, callerOf, describeDatabase } from './following.ts';

describe('shiplog import redis://… --follow', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let gateway: LocalGateway;
  let redis: RedisServer;
  let call: Call & Disposable;

  before(async function () {
    requires(this, 'redis-server');
    cluster = await TestCluster.create();
    node = await cluster.start('node', { evict: 'cache/=64KiB' });
    gateway = await startLocalGateway([node]);
    redis = await RedisServer.start();
    call = await callerOf(redis.url);
  });

  beforeEach(async () => {
    await call('FLUSHALL');
    await node.request('DELETE', '/keys?all=yes');
  });

  after(async () => {
    call?.[Symbol.dispose]();
    await gateway?.[Symbol.asyncDispose]();
    await redis?.[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  async function follow(flags = INTO_DATABASE, nodes = [node]): Promise<Following> {
    const following = new Following(redis.url, nodes, flags);
    await following.caughtUp();
    return following;
  }

  async function endExact(following: Following, port = gateway.port): Promise<void> {
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(following.stderr).to.include('✓ the copy is exact');
    expect(await describeDatabase(`redis://127.0.0.1:${port}`)).to.deep.equal(
      await describeDatabase(redis.url),
    );
  }

  /** Stops the command, and repeats `write` until it has exited. */
  async function stopDuring(following: Following, write: () => Promise<unknown>): Promise<number | null> {
    const stopped = following.stop();
    while (following.isRunning) await write().then(() => sleep(20));
    return stopped;
  }

  async function storedKeys(): Promise<readonly string[]> {
    return (await node.request('GET', '/keys')).body.split('\n').slice(0, -1);
  }

  function start(url: string, ...flags: string[]): Promise<Finished> {
    return shiplog(['import', url, '--follow', '--url', node.url, ...flags]);
  }

  it('copies values, TTLs, renames and deletes while it runs, and sends no command that writes', async () => {
    await call('MSET', 'changed', '1', 'deleted', '1', 'renamed', '1', 'renewed', '1', '\xff', '1');
    const before = await call('INFO', 'persistence');
    await using following = await follow();
    const changesOf = (info: unknown): string => /changes_since_last_save:\d+/.exec(String(info))![0];
    expect(changesOf(await call('INFO', 'persistence'))).to.equal(changesOf(before));
    await call('DEL', 'deleted', '\xff');
    await call('RENAME', 'renamed', 'new name');
    await call('EXPIRE', 'renewed', '1000');
    await call('SET', 'changed', '2');
    await eventually(async () => (await node.get('redis/0/changed')) === '2');
    await endExact(following);
    await shiplog([.../To take it back: shiplog (.*)/.exec(following.stderr)![1]!.split(' '), '--yes']);
    expect(await storedKeys()).to.deep.equal([]);
  });

  it('stops at a quota, and prints an undo that covers its unfinished upload', async () => {
    const [admin, shop] = ['a'.repeat(43), 'b'.repeat(43)];
    const tokenFile = async (name: string, text: string): Promise<string> => {
      await writeFile(join(cluster.directory, name), `${text}\n`, { mode: 0o600 });
      return join(cluster.directory, name);
    };
    const tokens = `admin ${admin}\nclient-write name=shop prefix=shop/ quota=10KiB ${shop}`;
    const { url } = await cluster.start('limited', { 'token-file': await tokenFile('tokens', tokens) });
    const asAdmin = ['--url', url, '--token-file', await tokenFile('admin', admin)];
    const asShop = ['--url', url, '--token-file', await tokenFile('shop', shop)];
    // The node commits the first lines before the last one has arrived.
    const large = 'x'.repeat(1_000_000);
    await shiplog(['set', 'shop/deleted', 'old', ...asAdmin]);
    await shiplog(['import', '-', ...asAdmin], {
      stdin: JSON.stringify({ key: 'shop/large', value: large }),
    });
    await eventually(async () => {
      const status = await fetch(`${url}/status`, { headers: { authorization: `Bearer ${shop}` } });
      const { quotas } = (await status.json()) as { quotas: readonly { usedBytes: number }[] };
      return quotas[0]!.usedBytes > large.length;
    });
    await call('MSET', 'large', large, 'refused', large);

    const flags = ['--follow', '--replace', '--add-prefix', 'shop/', ...asShop];
    const { code, stderr } = await shiplog(['import', redis.url, ...flags]);
    expect(code, stderr).to.equal(1);
    expect(stderr).to.include('have the quota raised');
    expect((await shiplog(['keys', 'shop/', ...asAdmin])).stdout).to.equal('shop/large\n');
    await shiplog([
      .../To take it back: shiplog (.*) --url/.exec(stderr)![1]!.split(' '),
      '--yes',
      ...asAdmin,
    ]);
    expect((await shiplog(['keys', 'shop/', ...asAdmin])).stdout).to.equal('shop/deleted\nshop/large\n');
  });

  for (const [command, reason] of [
    [['FLUSHDB'], 'a database was flushed'],
    [['SWAPDB', '0', '1'], 'two databases were swapped'],
  ] as const) {
    it(`compares all keys after ${command[0]}, also just before its end`, async () => {
      await call(
        'EVAL',
        "redis.call('mset', 'old', 1, '\\255', 1); redis.call('select', 1); redis.call('set', 'other', 1)",
        '0',
      );
      await using following = await follow();
      await call(...command);
      await endExact(following);
      expect(following.stderr).to.include(`${reason}, so all keys are compared again`);
    });
  }

  it('copies the changes of streams that tracking does not send', async () => {
    for (const key of ['acked', 'destroyed', 'created', 'raised']) await call('XADD', key, '1-0', 'job', '1');
    for (const key of ['acked', 'destroyed']) await call('XGROUP', 'CREATE', key, 'g', '0');
    await call('XREADGROUP', 'GROUP', 'g', 'ann', 'STREAMS', 'acked', '>');
    await using following = await follow();
    await call('XACK', 'acked', 'g', '1-0');
    await call('XGROUP', 'DESTROY', 'destroyed', 'g');
    await call('XGROUP', 'CREATE', 'created', 'g', '$');
    await call('XSETID', 'raised', '9-0');
    await endExact(following);
  });

  it('notices a swap although the statistics are reset after it', async () => {
    await call('CONFIG', 'RESETSTAT');
    await call('SET', 'old', '1');
    await using following = await follow();
    following.freeze();
    await call('SWAPDB', '0', '1');
    await call('CONFIG', 'RESETSTAT');
    following.thaw();
    await endExact(following);
  });

  describe('says that Redis was still being written to', () => {
    let count = 0;
    const writers: Readonly<Record<string, () => Promise<unknown>>> = {
      '"counter" has changed': () => call('INCR', 'counter'),
      '"jobs" has changed': () => call('XGROUP', 'CREATECONSUMER', 'jobs', 'g', String((count += 1))),
      '1 key changed': () =>
        call('EVAL', "redis.call('rpush', 'queue', 1); redis.call('lpop', 'queue')", '0'),
      'a database was flushed': () => call('FLUSHDB'),
    };
    for (const [reason, write] of Object.entries(writers)) {
      it(reason, async () => {
        await call('XGROUP', 'CREATE', 'jobs', 'g', '0', 'MKSTREAM');
        await using following = await follow();
        expect(await stopDuring(following, write), following.stderr).to.equal(5);
        expect(following.stderr).to.include(
          `the copy is not exact: Redis was still being written to (${reason})`,
        );
      });
    }
  });

  it('takes neither expiries nor the same names in another database for writes', async () => {
    using other = await callerOf(`${redis.url}/1`);
    for (const each of [call, other]) {
      await each('SET', 'counter', '1');
      await each('XGROUP', 'CREATE', 'jobs', 'g', '0', 'MKSTREAM');
      await each('XADD', 'jobs', '*', 'job', '1');
      await each('XREADGROUP', 'GROUP', 'g', 'ann', 'STREAMS', 'jobs', '>');
    }
    await using following = await follow();
    for (let index = 1; index <= 200; index += 1) {
      await call('SET', `session ${index}`, '1', 'PX', String(20 * index));
    }
    const code = await stopDuring(following, async () => {
      await other('INCR', 'counter');
      await other('XADD', 'jobs', '*', 'job', '1');
      await other('XREADGROUP', 'GROUP', 'g', 'ann', 'STREAMS', 'jobs', '>');
    });
    expect(code, following.stderr).to.equal(0);
  });

  it('takes no expiry for a write on a server with one database', async () => {
    await using following = await follow();
    for (let index = 1; index <= 200; index += 1) {
      await call('SET', `session ${index}`, '1', 'PX', String(20 * index));
    }
    expect(await following.stop(), following.stderr).to.equal(0);
  });

  it('is not exact while it leaves out a key, says so early, and removes the older copy of that key', async () => {
    await call('SET', 'retyped', '1');
    await call('HSET', 'gone later', 'a', '1');
    await using following = await follow(['--json']);
    expect(following.stderr).to.include('left out, type hash: "gone later"');
    await call('DEL', 'gone later', 'retyped');
    await call('RPUSH', 'retyped', 'job');
    expect(await following.stop()).to.equal(5);
    expect(following.stderr).to.include('left out, type list: "retyped"');
    expect(JSON.parse(following.stdout)).to.include({ exact: false, leftOut: 1, code: 'not-exact' });
    expect(await storedKeys()).to.deep.equal([]);
  });

  it('is not exact if a bound evicts its keys', async () => {
    for (let index = 0; index < 100; index += 1) {
      await call('SET', `${index}`, 'x'.repeat(2_000), 'EX', '3600');
    }
    await using following = await follow(['--add-prefix', 'cache/']);
    expect(await following.stop()).to.equal(5);
    expect(following.stderr).to.include('a bound of --evict is too small');
  });

  for (const [outcome, valueBytes, code] of [
    ['is not exact if its last write takes the keys over a bound', 100_000, 5],
    ['is exact if its last write stays within a bound', 100, 0],
  ] as const) {
    it(`${outcome}, although SQLite applies that write late`, async () => {
      const slow = await cluster.start(`slow-${code}`, { evict: 'cache/=64KiB' });
      await using following = await follow(['--add-prefix', 'cache/'], [slow]);
      const other = new SqliteDatabase(await slow.databasePath());
      other.exec('BEGIN IMMEDIATE');
      await call('SET', 'last', 'x'.repeat(valueBytes), 'EX', '3600');
      const stopped = following.stop();
      await Promise.race([stopped, sleep(3_000)]).finally(() => other.close());
      expect(await stopped, following.stderr).to.equal(code);
    });
  }

  for (const selection of [
    ['--prefix', 'a*'],
    ['--match', 'a\\**[xy]'],
  ]) {
    it(`refuses other keys under ${selection[0]}, and with --replace deletes only those`, async () => {
      const flags = [...selection, '--add-prefix', 'shop/'];
      await call('MSET', 'a*x', '1', 'ab', '1');
      for (const key of ['shop/a*x', 'shop/a*y', 'shop/b', 'a*y']) await node.set(key, 'older');
      const { code, stderr } = await start(redis.url, ...flags);
      expect([code, await node.get('shop/a*x')]).to.deep.equal([1, 'older']);
      expect(stderr).to.match(/lacks, such as "shop\/a\*y".*--replace\n.*no key was imported/);

      await using following = await follow([...flags, '--replace']);
      await call('MSET', 'a*2x', '1', 'b', '1');
      await call('DEL', 'b');
      expect(await following.stop(), following.stderr).to.equal(0);
      expect(await storedKeys()).to.deep.equal(['a*y', 'shop/a*2x', 'shop/a*x', 'shop/b']);
    });
  }

  it('keeps a key under the prefix of --match that does not match', async () => {
    await node.set('user:1:cart', 'mine');
    await using following = await follow(['--match', 'user:*:name']);
    await call('SET', 'user:1:cart', 'theirs');
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(await node.get('user:1:cart')).to.equal('mine');
  });

  it('copies again what a failover has lost', async () => {
    const primary = await cluster.start('primary');
    const replica = await cluster.start('replica', { follow: primary.url });
    await replica.caughtUpWith(primary);
    await replica.kill();
    await call('SET', 'lost', '1');
    await using following = await follow([...INTO_DATABASE, '--ack', 'local'], [primary, replica]);
    await primary.kill();
    await replica.restart();
    const promoted = await shiplog(['promote', replica.url, '--accept-loss', 'unknown', '--force', '--yes']);
    expect(promoted.code, promoted.stderr).to.equal(0);
    await following.caughtUp(2);
    await using second = await startLocalGateway([replica]);
    await endExact(following, second.port);
    expect(following.stderr).to.include('a failover has lost writes');
  });

  it('gives up at a second signal', async () => {
    await using following = await follow();
    await node.freeze();
    try {
      const exited = once(following.child, 'close');
      while (following.isRunning) await sleep(200).then(() => following.signal('SIGINT'));
      expect((await exited)[0]).to.equal(6);
      expect(following.stderr).to.include('interrupted: the copy is not exact');
    } finally {
      node.thaw();
    }
  });

  describe('refuses at the start', () => {
    const RULES = ['+@read', '+ping', '+info', '+client|tracking'];

    for (const [rule, command] of Object.entries({
      '+client|tracking': 'CLIENT',
      '+info': 'INFO',
      '+ping': 'PING',
    })) {
      it(`a user without ${rule}`, async () => {
        await call(
          'ACL',
          'SETUSER',
          'ann',
          'reset',
          'on',
          '>pw',
          '~*',
          ...RULES.filter((each) => each !== rule),
        );
        const { code, stderr } = await start(redis.url.replace('//', '//ann:pw@'));
        expect(code).to.equal(77);
        expect(stderr).to.match(new RegExp(`refused ${command}: NOPERM.*--follow needs Redis 6 or later`));
      });
    }

    it('but not a user with just those rules', async () => {
      await call('ACL', 'SETUSER', 'ann', 'reset', 'on', '>pw', '~*', ...RULES);
      await using following = new Following(redis.url.replace('//', '//ann:pw@'), [node], INTO_DATABASE);
      await following.caughtUp();
      await call('SET', 'a', '1');
      await endExact(following);
    });

    it('a replica', async () => {
      await using replica = await RedisServer.start(['--replicaof', '127.0.0.1', String(redis.port)]);
      const { code, stderr } = await start(replica.url);
      expect([code, stderr]).to.match(/^1,.*is a replica, .*: follow the primary/);
    });

    it('a Redis Cluster', async () => {
      await using shard = await RedisServer.start([
        '--cluster-enabled',
        'yes',
        '--cluster-port',
        String(await freePort()),
      ]);
      const { code, stderr } = await start(shard.url);
      expect([code, stderr]).to.match(/^1,.*is part of a Redis Cluster, which can't be followed/);
    });

    it('a server that does not listen', async () => {
      const { code, stderr } = await start(`redis://127.0.0.1:${await freePort()}`);
      expect([code, stderr]).to.match(/^4,.*can't connect to Redis/);
    });

    it('a file, and --replace alone', async () => {
      expect((await start('keys.ndjson')).stderr).to.include(
        '--follow applies only to the import of a Redis URL',
      );
      expect((await shiplog(['import', redis.url, '--replace'])).stderr).to.include(
        '--replace applies only to --follow',
      );
    });
  });
});
