import { createHash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { messageOf } from '../../../lib/base/errors.ts';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import { ImportNotices } from '../../../lib/tools/import/import-choices.ts';
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import { RedisSource } from '../../../lib/redis/import/redis-source.ts';
import { NO_TLS } from '../../../lib/env/network/tls-credentials.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { effort } from '../../support/effort.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { freePort } from '../../support/free-port.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { TestCa } from '../../support/test-ca.ts';
import { type Finished, type RunOptions, shiplog } from '../shiplog-process.ts';

interface Row {
  readonly value: Buffer;
  readonly expiresAtMs: number | undefined;
}

interface ExportLine {
  readonly key: string;
  readonly value?: string;
  readonly base64?: string;
  readonly expires?: string;
}

const HOUR_MS = 3_600_000;

describe('shiplog import redis://…', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let redis: RedisServer;

  before(async function () {
    requires(this, 'redis-server');
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    redis = await RedisServer.start();
  });

  beforeEach(async () => {
    await redis.client.flushall();
    await node.request('DELETE', '/keys?all=yes');
  });

  after(async () => {
    await redis?.[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  function runImport(args: readonly string[], options?: RunOptions): Promise<Finished> {
    return shiplog(['import', ...args, '--url', node.url], options);
  }

  async function storedRows(): Promise<ReadonlyMap<string, Row>> {
    const lines = (await node.request('GET', '/export')).body.trimEnd().split('\n').slice(1, -1);
    return new Map(
      lines.map((line) => {
        const { key, value, base64, expires } = JSON.parse(line) as ExportLine;
        const bytes = value === undefined ? Buffer.from(base64!, 'base64') : Buffer.from(value);
        return [key, { value: bytes, expiresAtMs: expires === undefined ? undefined : Date.parse(expires) }];
      }),
    );
  }

  async function storedKeys(): Promise<readonly string[]> {
    return [...(await storedRows()).keys()];
  }

  it('sends no command that writes, and none that walks through all keys', async () => {
    await redis.client.set('a', '1', 'EX', 3_600);
    await redis.client.config('RESETSTAT');
    expect((await runImport([redis.url])).code).to.equal(0);
    const commands = [...(await redis.client.info('commandstats')).matchAll(/^cmdstat_([^:]+):/gm)];
    const ofImport =
      'client|no-touch cluster|slots hello dbsize info config|get scan type strlen get pexpiretime';
    expect(commands.map(([, name]) => name)).to.include('get');
    expect([...ofImport.split(' '), 'config|resetstat']).to.include.members(commands.map(([, name]) => name));
  });

  it('says what it left out, and why', async () => {
    await redis.client
      .pipeline()
      .set('kept', '1')
      .set('far', '1', 'PXAT', Date.UTC(10_000, 0))
      .hset('user:1', 'name', 'Ann')
      .rpush('queue\n', 'job')
      .set('', '1')
      .set('k'.repeat(LIMITS.keyBytesMax + 1), '1')
      .set(Buffer.of(0x61, 0xff), '1')
      .setrange('huge', LIMITS.valueBytesMax, 'x')
      .set('elsewhere', '1')
      .move('elsewhere', 2)
      .exec();
    const before = (await node.status()).positions.visible;
    const { code, stderr } = await runImport([redis.url]);
    expect(code, stderr).to.equal(5);
    const after = (await node.status()).positions.visible;
    expect(stderr.trimEnd().split('\n')).to.have.members([
      'left out, type hash: "user:1"',
      'left out, type list: "queue\\u000a"',
      'left out, empty key: ""',
      `left out, key longer than 1024 bytes: "${'k'.repeat(80)}…"`,
      'left out, key that is not UTF-8 text: "a\\xff"',
      'left out, value larger than 16.0 MiB: "huge"',
      'made permanent, deadline after the year 9999: "far"',
      'other databases were not read; to import one, end the URL with its number: /2 (1 key)',
      'To copy hashes, sets, sorted sets, lists and streams for the Redis gateway, add --collections.',
      `shiplog: the copy lacks data that Redis has: 2 keys are in the cluster, at ${after}; 6 left out`,
      `To take it back: shiplog undo --all --to ${before} --until ${after} --url ${node.url}`,
    ]);
    expect(await storedKeys()).to.deep.equal(['far', 'kept']);
  });

  it('copies the largest key, the largest value, an empty value and the latest deadline', async () => {
    const rows = new Map<string, Row>([
      ['é'.repeat(LIMITS.keyBytesMax / 2), { value: Buffer.alloc(0), expiresAtMs: Date.UTC(10_000, 0) - 1 }],
      ['large', { value: Buffer.alloc(LIMITS.valueBytesMax, 0xfe), expiresAtMs: undefined }],
    ]);
    await fill(redis, rows);
    const { code, stderr } = await runImport([redis.url]);
    expect(code, stderr).to.equal(0);
    expect(differences(await storedRows(), rows)).to.deep.equal([]);
  });

  it('selects keys by a literal prefix or by a pattern, and can add a prefix', async () => {
    await redis.client.mset('a[1]*:x', '1', 'a1:x', '2', 'b:y', '3');
    await runImport([redis.url, '--prefix', 'a[1]*']);
    await runImport([redis.url, '--match', '*:y', '--add-prefix', 'shop/']);
    expect(await storedKeys()).to.deep.equal(['a[1]*:x', 'shop/b:y']);
  });

  it('reads the database that the URL names, and never another in its place', async () => {
    await redis.client.pipeline().mset('zero', '0', 'three', '3').move('three', 3).exec();
    const { code, stderr } = await runImport([`${redis.url}/99`]);
    expect(code).to.equal(1);
    expect(stderr).to.include('refused SELECT: ERR DB index is out of range');
    await runImport([`${redis.url}/3`]);
    expect(await storedKeys()).to.deep.equal(['three']);
  });

  it('refuses the flags of the other kind of source', async () => {
    expect(await runImport([redis.url, '--skip', '5'])).to.include({
      code: 2,
      stderr: 'shiplog: --skip applies only to the import of a file\n',
    });
    expect(await runImport(['-', '--prefix', 'a'])).to.include({
      code: 2,
      stderr: 'shiplog: --prefix applies only to the import of a Redis URL\n',
    });
  });

  it('needs only a user who may read, and names the keys that this user may not', async () => {
    await redis.client.mset('shop:1', '1', 'other', '2');
    await redis.client.acl('SETUSER', 'reader', 'on', '>s3cr/et', '~shop:*', '+@read');
    const { code, stderr } = await runImport([redis.url.replace('//', '//reader:s3cr%2Fet@')]);
    expect(code, stderr).to.equal(5);
    expect(stderr).to.include('left out, no permission in Redis: "other"');
    expect(await storedKeys()).to.deep.equal(['shop:1']);
  });

  it('takes a password from REDISCLI_AUTH, and does not print a wrong one', async () => {
    await using guarded = await RedisServer.start();
    await guarded.client.set('a', '1');
    await guarded.client.config('SET', 'requirepass', 's3cret');
    const without = await runImport([guarded.url]);
    expect(without.code).to.equal(77);
    expect(without.stderr).to.include('needs a password: put it in REDISCLI_AUTH');
    const wrong = await runImport([guarded.url.replace('//', '//:s3cretive@'), '--json']);
    expect(wrong.code).to.equal(77);
    expect(wrong.stdout + wrong.stderr)
      .to.include('WRONGPASS')
      .and.not.include('s3cret');
    await runImport([guarded.url], { variables: { REDISCLI_AUTH: 's3cret' } });
    expect(await storedKeys()).to.deep.equal(['a']);
  });

  it('does not print a password that the server quotes', async () => {
    await using other = await RedisServer.start(['--rename-command', 'AUTH', '']);
    const { stderr } = await runImport([other.url.replace('//', '//:s3cret@')]);
    expect(stderr).to.include('unknown command').and.not.include('s3cret');
  });

  it('copies deadlines from a server without PEXPIRETIME', async () => {
    await using old = await RedisServer.start(['--rename-command', 'PEXPIRETIME', '']);
    const expiresAtMs = Date.now() + HOUR_MS;
    await old.client.pipeline().set('timed', '1', 'PXAT', expiresAtMs).set('permanent', '1').exec();
    const beganMs = Date.now();
    await runImport([old.url]);
    const rows = await storedRows();
    expect(rows.get('timed')!.expiresAtMs).to.be.within(expiresAtMs - (Date.now() - beganMs), expiresAtMs);
    expect(rows.get('permanent')!.expiresAtMs).to.equal(undefined);
  });

  it('verifies the certificate of a rediss:// server, and shows its own', async function () {
    requires(this, 'openssl');
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-redis-tls-'));
    await using _ = { [Symbol.asyncDispose]: () => rm(directory, { recursive: true }) };
    const ca = new TestCa(directory);
    const { certFile, keyFile } = ca.issue('both', { altNames: 'IP:127.0.0.1' });
    const port = String(await freePort());
    const files = ['--tls-ca-cert-file', ca.certFile, '--tls-cert-file', certFile, '--tls-key-file', keyFile];
    await using secure = await RedisServer.start(['--tls-port', port, ...files]);
    await secure.client.set('a', '1');
    const url = `rediss://127.0.0.1:${port}`;
    const flags = [
      '--redis-ca-file',
      ca.certFile,
      '--redis-cert-file',
      certFile,
      '--redis-key-file',
      keyFile,
    ];

    expect((await runImport([url])).stderr).to.include('name its CA with --redis-ca-file');
    const otherName = await runImport([`rediss://localhost:${port}`, ...flags]);
    expect(otherName.stderr).to.include("does not match certificate's altnames");
    const { code, stderr } = await runImport([url, ...flags]);
    expect(code, stderr).to.equal(0);
    expect(await storedKeys()).to.deep.equal(['a']);

    const unchecked = [`rediss://localhost:${port}`, ...flags.slice(2), '--redis-insecure'];
    const insecure = await runImport(unchecked);
    expect(insecure.code, insecure.stderr).to.equal(0);
    expect((await runImport([...unchecked, ...flags.slice(0, 2)])).stderr).to.include('pass only one');
    expect((await runImport([secure.url, '--redis-insecure'])).stderr).to.include('needs TLS');
  });

  it('says that no server listens', async () => {
    const { code, stderr } = await runImport([`redis://127.0.0.1:${await freePort()}`]);
    expect(code).to.equal(4);
    expect(stderr).to.match(
      /can't connect to Redis at [\d.:]+: .*ECONNREFUSED.*\nshiplog: no key was imported\n$/,
    );
  });

  it('says how far it came when the connection to Redis breaks, and completes in a second run', async () => {
    const rows = mixedRows(3_000);
    await fill(redis, rows);
    const proxy = await TcpProxy.to(redis.port);
    await using _ = { [Symbol.asyncDispose]: () => proxy.close() };
    // The cut comes after all names and the first thousand keys.
    proxy.faultOf = () => ({ cutAfterBytes: 160_000 });
    const { code, stdout, stderr } = await runImport([proxy.url.replace('http', 'redis'), '--json']);
    const { size } = await storedRows();
    expect(size).to.be.within(1, rows.size - 1);
    expect(code).to.equal(4);
    expect(JSON.parse(stdout)).to.include({ keys: size, code: 'redis-failed' });
    expect(stderr).to.include('lost the connection to Redis');
    expect(stderr).to.include(`the import is incomplete: ${size} keys are in the cluster`);

    await runImport([redis.url]);
    expect(differences(await storedRows(), rows)).to.deep.equal([]);
  });

  it('prints an undo that covers a failed attempt, also its keys that Redis no longer has', async () => {
    await using replica = await RedisServer.start();
    await replica.client.set('user:gone', 'old');
    await replica.client.replicaof('127.0.0.1', await freePort());
    const before = (await node.status()).positions.visible;
    const flags = ['--match', 'user:*', '--add-prefix', 'old/'];
    const failed = await runImport([replica.url, ...flags]);
    expect(failed.stderr).to.include(`run it again with --undo-to ${before}`);

    await redis.client.set('user:new', 'v');
    const { stderr } = await runImport([redis.url, ...flags, '--undo-to', before]);
    expect(stderr).to.include(`--prefix old/user: --to ${before} `);
    await shiplog([.../To take it back: shiplog (.*)/.exec(stderr)![1]!.split(' '), '--yes']);
    expect(await storedKeys()).to.deep.equal([]);
  });

  it('says that it has read a replica', async () => {
    await using primary = await RedisServer.start(['--repl-diskless-sync-delay', '0']);
    await using replica = await RedisServer.start(['--replicaof', '127.0.0.1', String(primary.port)]);
    await eventually(async () => (await replica.client.info('replication')).includes('link_status:up'));
    const { code, stderr } = await runImport([replica.url]);
    expect(code).to.equal(0);
    expect(stderr).to.include('read from a replica');
  });

  it('copies the keys of a replica that has lost its primary, and fails', async () => {
    await using replica = await RedisServer.start();
    await replica.client.set('a', 'old');
    await replica.client.replicaof('127.0.0.1', await freePort());
    const { code, stdout, stderr } = await runImport([replica.url, '--json']);
    expect(code).to.equal(75);
    expect(stderr).to.include('link to its primary was down');
    expect(JSON.parse(stdout)).to.include({ keys: 1, code: 'redis-failed' });
    expect(await storedKeys()).to.deep.equal(['a']);
  });

  it('says what it could not see without the permission for INFO', async () => {
    await using replica = await RedisServer.start(['--replicaof', '127.0.0.1', String(await freePort())]);
    await replica.client.acl('SETUSER', 'reader', 'on', '>word', '~*', '+@read');
    const { stderr } = await runImport([replica.url.replace('//', '//reader:word@')]);
    expect(stderr).to.include('read from a replica').and.include('only database 0 was read');
  });

  it('counts the slots of a Redis Cluster that no shard serves', async () => {
    const busPort = String(await freePort());
    await using shard = await RedisServer.start(['--cluster-enabled', 'yes', '--cluster-port', busPort]);
    await shard.client.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16_380);
    expect((await runImport([shard.url])).stderr).to.include('no shard serves them: 3 slots');
  });

  it('names the other databases of a Valkey cluster, and imports the one in the URL', async function () {
    requires(this, 'valkey-server');
    const flags = ['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())];
    await using shard = await RedisServer.start([...flags, '--cluster-databases', '2'], 'valkey-server');
    await shard.client.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
    await eventually(async () => (await shard.client.cluster('INFO')).includes('cluster_state:ok'));
    await shard.client.select(1);
    await shard.client.set('a', '1');
    expect((await runImport([shard.url])).stderr).to.include('end the URL with its number: /1 (1 key)');
    expect((await runImport([`${shard.url}/1`])).stderr).not.to.include('other databases');
    expect(await storedKeys()).to.deep.equal(['a']);
  });

  it('warns of a source that evicts keys, which takes both a policy and a limit', async () => {
    await using cache = await RedisServer.start(['--maxmemory-policy', 'allkeys-lru']);
    expect((await runImport([cache.url])).stderr).not.to.include('evicts');
    await cache.client.config('SET', 'maxmemory', '100mb');
    const { code, stderr } = await runImport([cache.url]);
    expect(code).to.equal(0);
    expect(stderr).to.match(/the source evicts keys.*maxmemory-policy allkeys-lru/);
  });

  it('warns of a source that has keyspace notifications on', async () => {
    await using source = await RedisServer.start([]);
    expect((await runImport([source.url])).stderr).not.to.include('notify-keyspace-events');
    await source.client.config('SET', 'notify-keyspace-events', 'Ex');
    expect((await runImport([source.url])).stderr).to.include('CONFIG SET notify-keyspace-events xE');
  });

  it('escapes a string that looks like a collection', async () => {
    const value = `${typeMarkOf('set')}["é"]}`;
    await redis.client.set('k', value);
    await runImport([redis.url]);
    expect(String((await storedRows()).get('k')!.value)).to.equal(typeMarkOf('string') + value);
  });

  describe('with --collections', () => {
    const members = (count: number, length: number): string[] =>
      Array.from({ length: count }, (_, index) => String(index).padStart(length, 'x'));

    it('copies each type with its bytes and deadline', async () => {
      const expiresAtMs = Date.now() + HOUR_MS;
      await redis.client
        .pipeline()
        .hset('hash', 'name', 'Zoë', 'token', Buffer.of(0xff, 0))
        .pexpireat('hash', expiresAtMs)
        .sadd('set', '')
        .zadd('zset', '-inf', 'a', 0.1, 'b', 'inf', 'c')
        .rpush('list', 'job')
        .xadd('stream', '1-1', 'a', '1')
        .exec();
      await redis.client.acl('SETUSER', 'copier', 'on', '>word', '~*', '+@read');
      const { stderr } = await runImport([redis.url.replace('//', '//copier:word@'), '--collections']);
      expect(stderr).not.to.include('left out');
      const rows = [...(await storedRows()).values()];
      expect(rows.map((row) => [String(row.value), row.expiresAtMs])).to.deep.equal([
        [`${typeMarkOf('hash')}[\n["name","Zoë"],\n["token",{"base64":"/wA="}]\n]}`, expiresAtMs],
        [`${typeMarkOf('list')}[\n"job"\n]}`, undefined],
        [`${typeMarkOf('set')}[\n""\n]}`, undefined],
        [`${typeMarkOf('stream')}[\n["1-1","a","1"]\n],"lastId":"1-1"}`, undefined],
        [`${typeMarkOf('zset')}[\n["a","-inf"],\n["b",0.1],\n["c","inf"]\n]}`, undefined],
      ]);
    });

    it('leaves out a list that a bound would evict', async () => {
      const bounded = await cluster.start('bounded', { evict: 'cache/=1GiB,all' });
      await redis.client.pipeline().rpush('cache/jobs', 'a').sadd('cache/set', 'a').rpush('jobs', 'a').exec();
      const { stderr } = await shiplog(['import', redis.url, '--collections', '--url', bounded.url]);
      await bounded.stop();
      expect(stderr).to.include('which would evict it: "cache/jobs"\n').and.include('2 keys are');
    });

    it('leaves out large ones, and does not make Redis send them', async () => {
      await redis.client.hset('wide', ...members(200, 3), 'huge', Buffer.alloc(4 * MIB));
      await redis.client.sadd('long', members(20_000, 200));
      await redis.client.config('RESETSTAT');
      const { code, stderr } = await runImport([redis.url, '--collections', '--collection-size', '1MiB']);
      expect(code).to.equal(5);
      expect(stderr)
        .to.include('hash larger than 1.0 MiB: "wide"')
        .and.include('set larger than 1.0 MiB: "long"');
      const sentBytes = /total_net_output_bytes:(\d+)/.exec(await redis.client.info('stats'))![1];
      expect(Number(sentBytes)).to.be.below(1.5 * MIB);
    });

    for (const permission of ['+memory', '-memory']) {
      it(`applies --collection-size to the stored form, for a user with ${permission}`, async () => {
        const filling = 'x'.repeat(1_024 - `${typeMarkOf('set')}[\n""\n]}`.length);
        await redis.client
          .pipeline()
          .sadd('fits', filling)
          .sadd('over', `${filling}x`)
          .sadd('many', members(300, 1))
          .exec();
        await redis.client.acl('SETUSER', 'sizer', 'on', '>word', '~*', '+@read', permission);
        const url = redis.url.replace('//', '//sizer:word@');
        const { stderr } = await runImport([url, '--collections', '--collection-size', '1KiB']);
        expect(stderr).to.include('raise --collection-size');
        expect(await storedKeys()).to.deep.equal(['fits']);
      });
    }

    for (const [permissions, keys] of [
      [['-@list', '-@stream'], ['tags']],
      [['-lrange', '-xrange'], ['tags']],
      [['-xinfo'], ['jobs', 'tags']],
    ] as const) {
      it(`copies the other keys for a user with ${permissions.join(' ')}`, async () => {
        await redis.client
          .pipeline()
          .sadd('tags', 'a')
          .rpush('jobs', 'a')
          .xadd('events', '1-1', 'f', 'v')
          .exec();
        await redis.client.acl('SETUSER', 'narrow', 'reset', 'on', '>word', '~*', '+@read', ...permissions);
        const { code, stderr } = await runImport([
          redis.url.replace('//', '//narrow:word@'),
          '--collections',
        ]);
        expect(code, stderr).to.equal(5);
        expect(stderr).to.match(/left out, no permission in Redis: .*"events"/);
        expect(await storedKeys()).to.deep.equal(keys);
      });
    }

    it('refuses --collection-size alone', async () => {
      expect(await runImport([redis.url, '--collection-size', '2MiB'])).to.include({
        code: 2,
        stderr: 'shiplog: --collection-size needs --collections\n',
      });
    });

    it('stores values that history and undo show without the mark, and that a piped get prints raw', async () => {
      await redis.client.hset('shown', 'user', 'ann');
      const before = (await node.status()).positions.visible;
      await runImport([redis.url, '--collections']);
      const output = async (...args: string[]) => (await shiplog([...args, '--url', node.url])).stdout;
      expect(await output('history', 'shown')).to.include('(hash) ["user","ann"]');
      expect(await output('undo', '--key', 'shown', '--to', before, '--dry-run')).to.include(
        '(hash) ["user","ann"]',
      );
      expect(await output('get', 'shown')).to.equal(`${typeMarkOf('hash')}[\n["user","ann"]\n]}`);
    });
  });

  describe('from a Redis Cluster', () => {
    /** The key `b` hashes to a slot of the first shard, and `a` to one of the second. */
    const shards: RedisServer[] = [];

    before(async () => {
      const busPorts = [await freePort(), await freePort()];
      for (const [index, busPort] of busPorts.entries()) {
        const shard = await RedisServer.start([
          '--cluster-enabled',
          'yes',
          '--cluster-port',
          String(busPort),
        ]);
        shards.push(shard);
        await shard.client.call('CLUSTER', 'ADDSLOTSRANGE', index * 8_192, index * 8_192 + 8_191);
      }
      await shards[0]!.client.call('CLUSTER', 'MEET', '127.0.0.1', shards[1]!.port, busPorts[1]!);
      for (const { client } of shards) {
        await eventually(async () => (await client.cluster('INFO')).includes('cluster_state:ok'));
      }
      await shards[0]!.client.set('b', '1');
      await shards[1]!.client.set('a', '2');
    });

    after(() => Promise.all(shards.map((shard) => shard[Symbol.asyncDispose]())));

    it('reads all shards', async () => {
      const { code, stderr } = await runImport([shards[0]!.url]);
      expect(code, stderr).to.equal(0);
      expect(await storedKeys()).to.deep.equal(['a', 'b']);
    });

    it('refuses to read one shard alone if the user may not ask for the others', async () => {
      await shards[0]!.client.acl('SETUSER', 'reader', 'on', '>word', '~*', '+@read');
      const { code, stderr } = await runImport([shards[0]!.url.replace('//', '//reader:word@')]);
      expect(code).to.equal(77);
      expect(stderr).to.include('refused CLUSTER: NOPERM');
    });

    it('names a slot that is moving', async () => {
      const { client, url } = shards[0]!;
      await client.call('CLUSTER', 'SETSLOT', 7, 'MIGRATING', await shards[1]!.client.cluster('MYID'));
      const { stderr } = await runImport([url]);
      await client.call('CLUSTER', 'SETSLOT', 7, 'STABLE');
      expect(stderr).to.include('moving to another shard: 7');
    });

    it('fails if slots have moved by the end', async () => {
      const source = new RedisSource({
        address: parseRedisUrl(shards[0]!.url),
        tls: NO_TLS,
        pattern: '*',
        addedPrefix: '',
        notices: new ImportNotices(),
        clock: new FakeClock(),
      });
      using _ = { [Symbol.dispose]: () => source.close() };
      const groups = source.groups();
      await groups.next();
      const firstId = await shards[0]!.client.cluster('MYID');
      for (const { client } of shards.toReversed()) {
        await client.call('CLUSTER', 'SETSLOT', 8_192, 'NODE', firstId);
      }
      const error = await Readable.from(groups).toArray().catch(messageOf);
      expect(error).to.equal('the Redis Cluster has moved slots during the import');
    });
  });

  // This test comes last, which spares the deletion of its keys.
  describe('of a large database', () => {
    it('copies many keys with their bytes and deadlines', async () => {
      const rows = mixedRows(effort({ quick: 20_000, full: 100_000 }));
      await fill(redis, rows);
      const { code, stdout, stderr } = await runImport([redis.url, '--json']);
      expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
      const position = (await node.status()).positions.visible;
      expect(JSON.parse(stdout)).to.deep.equal({ keys: rows.size, position, leftOut: 0 });
      expect(differences(await storedRows(), rows)).to.deep.equal([]);
    }).timeout(180_000);
  });
});

/** Makes rows of which every second has random bytes, and every third a deadline of its own. */
function mixedRows(count: number): ReadonlyMap<string, Row> {
  const firstDeadlineMs = Date.now() + HOUR_MS;
  return new Map(
    Array.from({ length: count }, (_, index) => {
      const value =
        index % 2 === 0
          ? createHash('sha256').update(String(index)).digest()
          : Buffer.from(`\ufeff"${index}" é😀\0\r\n`);
      return [
        `user:${index}/ü`,
        { value, expiresAtMs: index % 3 === 0 ? firstDeadlineMs + index : undefined },
      ];
    }),
  );
}

async function fill({ client }: RedisServer, rows: ReadonlyMap<string, Row>): Promise<void> {
  await client.mset(new Map([...rows].map(([key, { value }]) => [key, value])));
  const pipeline = client.pipeline();
  for (const [key, { expiresAtMs }] of rows) {
    if (expiresAtMs !== undefined) pipeline.pexpireat(key, expiresAtMs);
  }
  await pipeline.exec();
}

/** Compares the rows one by one, and returns the first few keys that differ. */
function differences(
  stored: ReadonlyMap<string, Row>,
  expected: ReadonlyMap<string, Row>,
): readonly string[] {
  const keys = new Set([...stored.keys(), ...expected.keys()]);
  return [...keys].filter((key) => !isDeepStrictEqual(stored.get(key), expected.get(key))).slice(0, 10);
}
