import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { type LocalGateway, startLocalGateway } from '../../redis/local-gateway.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { LAUNCHER } from '../../support/program.ts';
import { requires } from '../../support/requires.ts';
import { TestProcess } from '../../support/test-process.ts';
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
    await eventually(async () => (await storedKeys()).length < 100);
    expect(await following.stop()).to.equal(5);
    expect(following.stderr).to.include('a bound of --evict is too small');
  });

  describe('notices that another client has', () => {
    const changes: Readonly<Record<string, readonly [key: string, command: readonly string[]]>> = {
      'changed a stream': ['"jobs"', ['XADD', 'jobs', '*', 'job', '2']],
      'deleted a key that is stored under a hash': ['"\\xff"', ['DEL', '\xff']],
      'added a key': ['"new"', ['SET', 'new', '1']],
    };
    for (const [title, [key, command]] of Object.entries(changes)) {
      it(`${title}, and offers no undo`, async () => {
        await call('SET', '\xff', '1');
        await call('XGROUP', 'CREATE', 'jobs', 'g', '0', 'MKSTREAM');
        await using following = await follow();
        using early = await callerOf(`redis://127.0.0.1:${gateway.port}`);
        await early(...command);
        expect(await following.stop(), following.stderr).to.equal(5);
        expect(following.stderr).to.include(`the copy of ${key} was changed in the cluster`);
        expect(following.stderr).not.to.include('shiplog undo');
      });
    }
  });

  it('is exact if Redis has since overwritten what another client wrote', async () => {
    await using following = await follow();
    await node.set('redis/0/page', 'early');
    await call('SET', 'page', 'later');
    await endExact(following);
    expect(following.stderr).to.include('Redis has 1 key, and the copy has 1;');
  });

  it('prints an undo of just its prefix, whatever characters that has', async () => {
    await call('SET', Buffer.from('用户*:1').toString('latin1'), '1');
    await using following = await follow([...INTO_DATABASE, '--prefix', '用户*:']);
    await node.set('redis/0/order', 'paid');
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(following.stderr).to.include("shiplog undo --prefix 'redis/0/用户*:' --to ");
  });

  it('offers no undo that would miss a key under a hash', async () => {
    await call('SET', 'blog:\xff', '1');
    await using following = await follow([...INTO_DATABASE, '--prefix', 'blog:']);
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(following.stderr).to.include('No undo is offered').and.not.include('shiplog undo');
  });

  it('is exact despite keys that it could not copy, if they are deleted or in another database', async () => {
    using other = await callerOf(`${redis.url}/1`);
    await call('ACL', 'SETUSER', 'bob', 'reset', 'on', '>pw', '+@all', '~shop:*', 'allchannels');
    await call('MSET', 'shop:price', '5', 'shop:\xfe', '1');
    await using following = new Following(redis.url.replace('//', '//bob:pw@'), [node], []);
    await following.caughtUp();
    await call('DEL', 'shop:\xfe');
    await other('MSET', 'shop:\xff', '1', 'forbidden', '1');
    expect(await following.stop(), following.stderr).to.equal(0);
  });

  it('takes neither a flush nor a short-lived job in another database for a write', async () => {
    using other = await callerOf(`${redis.url}/1`);
    await call('SET', 'price', '5');
    await using following = await follow();
    const code = await stopDuring(following, async () => {
      await other('EVAL', "redis.call('rpush', 'queue', 1); redis.call('lpop', 'queue')", '0');
      await other('FLUSHDB');
    });
    expect(code, following.stderr).to.equal(0);
  });

  it('names the selected hashes whose fields have TTLs, and no others', async function () {
    requires(this, 'valkey-server');
    await using valkey = await RedisServer.start([], 'valkey-server');
    using send = await callerOf(valkey.url);
    await send('EVAL', "for i = 1, 11000 do redis.call('hset', 'login:large', i, i) end", '0');
    for (const key of ['shop:cart', 'login:small']) await send('HSET', key, '1', '1', '2', '2');
    for (const key of ['login:small', 'login:large']) await send('HEXPIRE', key, '600', 'FIELDS', '1', '2');
    await using following = new Following(valkey.url, [node], [...INTO_DATABASE, '--prefix', 'shop:']);
    await following.caughtUp();
    expect(await following.stop(), following.stderr).to.equal(0);

    const { code, stderr } = await shiplog(['import', valkey.url, '--url', node.url, ...INTO_DATABASE]);
    expect(code).to.equal(5);
    expect(stderr).to.include('deadlines of single hash fields: "login:small", "login:large"\n');
  });

  describe('keeps its copy, and stops, if Redis', () => {
    async function expectKept(
      server: RedisServer,
      event: string,
      act: () => Promise<unknown>,
    ): Promise<void> {
      await server.client.set('session', 'ann');
      await using following = new Following(server.url, [node], []);
      await following.caughtUp();
      const exited = once(following.child, 'close');
      await act();
      expect((await exited)[0], following.stderr).to.equal(1);
      expect(following.stderr).to.include(event).and.include('the copy is kept').and.not.include('--replace');
      expect(await storedKeys()).to.deep.equal(['session']);
    }

    it('restarts empty', async () => {
      await using stack = new AsyncDisposableStack();
      const first = stack.use(await RedisServer.start());
      await expectKept(first, 'has restarted', async () => {
        await first[Symbol.asyncDispose]();
        // Its own client knows only the port that this flag overrides.
        stack.use(await RedisServer.start(['--port', String(first.port)])).client.disconnect();
      });
    });

    it('is replaced by Sentinel, and has yet to learn of it', async () => {
      const hello = (port: number, epoch: number): Promise<unknown> =>
        call(
          'PUBLISH',
          '__sentinel__:hello',
          `127.0.0.1,26379,c0ffee,${epoch},site,127.0.0.1,${port},${epoch}`,
        );
      await expectKept(redis, 'was replaced by Sentinel', async () => {
        await hello(redis.port, 0);
        await hello(redis.port + 1, 1);
      });
    });
  });

  it('lets Redis drop its connection while it is frozen, and compares all keys afterwards', async () => {
    await using small = await RedisServer.start(['--client-output-buffer-limit', 'pubsub 1mb 0 0']);
    await using following = new Following(small.url, [node], []);
    await following.caughtUp();
    following.freeze();
    const name = 'x'.repeat(100_000);
    // The first megabytes fill the buffers of the two sockets.
    for (let count = 0; count < 300; count += 1) await small.client.multi().set(name, 1).del(name).exec();
    await small.client.set('last', '1');
    expect(await small.client.info('clients')).to.include('tracking_clients:0');
    following.thaw();
    await following.caughtUp(2);
    expect(await storedKeys()).to.deep.equal(['last']);
  });

  it('keeps its connections to a server that closes idle ones', async () => {
    await using strict = await RedisServer.start(['--timeout', '5']);
    await using following = new Following(strict.url, [node], []);
    await following.caughtUp();
    await once(connect(strict.port, '127.0.0.1').resume(), 'close');
    using send = await callerOf(strict.url);
    await send('SET', 'a', '1');
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(following.stderr).not.to.include('the connection to Redis is back');
  });

  it('goes on copying while its terminal is blocked, and after Ctrl-Z', async function () {
    requires(this, 'linux', 'python3');
    const blocked = [
      'import os, sys, termios',
      'master, terminal = os.openpty()',
      'os.set_inheritable(master, True)',
      'termios.tcflow(terminal, termios.TCOOFF)',
      'os.dup2(terminal, 2)',
      // The kernel discards SIGTSTP for a process group that has no parent in its session.
      'os.setpgid(0, 0)',
      'os.execv(sys.argv[1], sys.argv[1:])',
    ].join('\n');
    const command = [LAUNCHER, 'import', redis.url, '--follow', '--url', node.url];
    const following = new TestProcess(['python3', '-c', blocked, ...command]);
    await using _ = { [Symbol.asyncDispose]: () => following.kill() };
    for (const value of ['1', '2', '3']) {
      await call('SET', 'a', value);
      await eventually(async () => (await node.get('a')) === value, 30_000);
      following.signal('SIGTSTP');
    }
  });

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
    await call('MSET', 'user:1:cart', 'theirs', 'user:1:name', 'ann');
    expect(await following.stop(), following.stderr).to.equal(0);
    expect(await node.get('user:1:cart')).to.equal('mine');
    expect(following.stderr)
      .to.include('Redis has 1 key, and the copy has 1;')
      .and.not.include('shiplog undo');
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
    expect(following.stderr).to.include('a failover has lost writes').and.not.include('shiplog undo');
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
    const RULES = ['+@read', '+ping', '+info', '+client|tracking', '+subscribe', '&__sentinel__:hello'];

    for (const [rule, command] of Object.entries({
      '+client|tracking': 'CLIENT',
      '+info': 'INFO',
      '+ping': 'PING',
      '+subscribe': 'SUBSCRIBE',
      '&__sentinel__:hello': 'SUBSCRIBE',
    })) {
      it(`a user without ${rule}`, async () => {
        await call(
          'ACL',
          'SETUSER',
          'ann',
          'reset',
          'resetchannels',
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
