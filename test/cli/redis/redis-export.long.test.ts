import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { pageKeyOf } from '../../../lib/protocol/pages.ts';
import { decodeIndex, pageIdOf } from '../../../lib/redis/evaluator/stored/page-refs.ts';
import { KeyLayout } from '../../../lib/redis/evaluator/stored/key-layout.ts';
import { startLocalGateway } from '../../redis/local-gateway.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { damageRow } from '../../support/damage-row.ts';
import { freePort } from '../../support/free-port.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { type Finished, shiplog } from '../shiplog-process.ts';

const PREFIX = 'redis/0/';
const DEADLINE_MS = Date.now() + 3_600_000;

describe('shiplog export redis://…', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let redis: RedisServer;

  before(async function () {
    requires(this, 'valkey-server');
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    redis = await RedisServer.start(['--enable-debug-command', 'yes'], 'valkey-server');
  });

  beforeEach(async () => {
    await redis.client.flushall();
    await node.request('DELETE', '/keys?all=yes');
  });

  after(async () => {
    await redis?.[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  const run = (...args: string[]): Promise<Finished> => shiplog([...args, '--url', node.url]);
  const runExport = (url = redis.url, ...flags: string[]) => run('export', url, '--prefix', PREFIX, ...flags);
  const runImport = () => run('import', redis.url, '--collections', '--add-prefix', PREFIX, '--json');
  const names = (count: number): string[] =>
    Array.from({ length: count }, (_, index) => `${index}é`.padStart(100, 'x'));

  async function store(...lines: readonly object[]): Promise<void> {
    const body = lines.map((line) => `${JSON.stringify(line)}\n`).join('');
    const response = await fetch(`${node.url}/import`, { method: 'POST', body });
    expect(response.status, await response.text()).to.equal(200);
  }

  it('brings back what the import took, and the keys that the gateway hashes', async () => {
    const { client } = redis;
    const binary = Buffer.of(0xff, 0, 10);
    await client
      .pipeline()
      .set('Zoë', 'text', 'PXAT', DEADLINE_MS)
      .set('binary', binary)
      .set('empty', '')
      .set('marked', `${typeMarkOf('set')}["a"]}`)
      .hset('hash', binary, binary)
      .pexpireat('hash', DEADLINE_MS)
      .sadd('set', '', 'a')
      .zadd('zset', '-inf', 'a', 0.1, 'b', 'inf', 'c')
      .hset('large', Object.fromEntries(names(12_000).map((name) => [name, binary])))
      .sadd('large\0between a head and its pages', names(500))
      .zadd('large zset', ...names(3_000).flatMap((name, index) => [index / 7, name]))
      .pexpireat('large zset', DEADLINE_MS)
      .sadd('no room for pages'.padEnd(1_000), names(500))
      .exec();
    await client.config('RESETSTAT');
    expect(JSON.parse((await runImport()).stdout)).to.include({ keys: 11, leftOut: 0 });
    expect(await client.info('commandstats'))
      .to.include('hscan')
      .and.include('hgetall:calls=1,');

    const layout = new KeyLayout(PREFIX);
    for (const key of ['\xff\n', 'long'.repeat(500)]) {
      await client.sadd(Buffer.from(key, 'latin1'), 'a');
      const value = Buffer.from(layout.storedValue(key, `${typeMarkOf('set')}["a"]}`));
      await store({ key: layout.storedKey(key), base64: value.toString('base64') });
    }
    const orphan = `${typeMarkOf('hash')}[["orphan","1"]]}`;
    await store(
      ...['large', 'gone'].map((key) => ({ key: pageKeyOf(PREFIX + key, pageIdOf(orphan)), value: orphan })),
      { key: 'redis/cursors/1', value: 'ordinary a' },
      { key: 'redis/1/other', value: '1' },
    );
    const digest = await client.call('DEBUG', 'DIGEST');
    await client
      .pipeline()
      .flushall()
      .sadd('set', 'old')
      .hset('large', 'old', 1)
      .set('zset', 1, 'EX', 99)
      .exec();

    const { code, stdout, stderr } = await runExport(redis.url, '--json', '--fail-if-behind');
    expect(code, stderr).to.equal(0);
    expect(JSON.parse(stdout)).to.deep.equal({ keys: 13, position: (await node.status()).positions.visible });
    expect(await client.call('DEBUG', 'DIGEST')).to.equal(digest);
    for (const key of ['Zoë', 'hash', 'large zset']) {
      expect(await client.pexpiretime(key)).to.equal(DEADLINE_MS);
    }
  });

  it('brings back lists and streams in order, with their ids, last ids and deadlines', async () => {
    const { client } = redis;
    const binary = Buffer.of(0xff, 0, 10);
    const highestId = `${2n ** 64n - 1n}-${2n ** 64n - 1n}`;
    const filling = client
      .pipeline()
      .rpush('list', 'a', '', binary, 'a')
      .rpush(Buffer.of(0xfe), 'hashed')
      .rpush('large list', ...names(12_000), binary)
      .xadd('stream', '1-1', binary, binary, 'a', '1', 'a', '2')
      .xadd('emptied', 'MAXLEN', 0, '5-3', 'a', '1')
      .xgroup('CREATE', 'unused', 'group', '$', 'MKSTREAM');
    for (const [index, name] of names(3_000).entries()) {
      filling.xadd('large stream', `${index}-7`, 'job', name);
    }
    for (let index = 1; index < 100; index += 1) filling.xadd('exhausted', `${index}-0`, 'a', '1');
    filling.xadd('exhausted', highestId, 'a', '1').xdel('large stream', '2999-7');
    const timedKeys = ['list', 'large list', 'emptied', 'large stream'];
    for (const key of timedKeys) filling.pexpireat(key, DEADLINE_MS);
    await filling.exec();
    const digest = await client.call('DEBUG', 'DIGEST');
    expect(JSON.parse((await runImport()).stdout)).to.include({ keys: 8, leftOut: 0 });

    await using gateway = await startLocalGateway([node]);
    using ofGateway = new Wire(gateway.port);
    using ofRedis = new Wire(redis.port);
    const reads = [
      ['lrange', 'large list', '0', '-1'],
      ['lrange', '\xfe', '0', '-1'],
      ['xrange', 'large stream', '-', '+'],
      ['type', 'unused'],
    ];
    expect(await ofGateway.pipeline(reads)).to.deep.equal(await ofRedis.pipeline(reads));

    await client.pipeline().flushall().rpush('list', 'old').xadd('stream', '9-9', 'old', '1').exec();
    const { code, stderr } = await runExport();
    expect(code, stderr).to.equal(0);
    expect(stderr).to.include('already has 2 keys');
    expect(await client.call('DEBUG', 'DIGEST')).to.equal(digest);
    for (const key of timedKeys) expect(await client.pexpiretime(key)).to.equal(DEADLINE_MS);
    const lastIds = {
      stream: '1-1',
      emptied: '5-3',
      unused: '0-0',
      'large stream': '2999-7',
      exhausted: highestId,
    };
    for (const [key, lastId] of Object.entries(lastIds)) {
      const info = (await client.xinfo('STREAM', key)) as unknown[];
      expect(info[info.indexOf('last-generated-id') + 1], key).to.equal(lastId);
    }
  });

  it('keeps a large list through an export to a file, and names it once it lacks a page', async () => {
    await redis.client.rpush('jobs', ...names(500));
    await runImport();
    const file = `${cluster.directory}/list.ndjson`;
    await run('export', file);
    const other = await cluster.start('other');
    expect((await shiplog(['import', file, '--url', other.url])).code).to.equal(0);
    await redis.client.flushall();
    await shiplog(['export', redis.url, '--prefix', PREFIX, '--url', other.url]);
    await other.stop();
    expect(await redis.client.lrange('jobs', 0, -1)).to.deep.equal(names(500));
    expect((await run('history', `${PREFIX}jobs`)).stdout).to.include(
      '(list) a large collection of 500 members',
    );

    const root = (await node.get(`${PREFIX}jobs`))!;
    await damageRow(node, pageKeyOf(`${PREFIX}jobs`, decodeIndex(root).refs[0]!.id), undefined);
    expect((await runExport()).stderr).to.include('"redis/0/jobs" is damaged');
    expect(await redis.client.llen('jobs')).to.equal(500);
    await node.stop();
    const { code, stderr } = await shiplog(['verify', node.dataDirectory]);
    await node.restart();
    expect([code, stderr.includes('"redis/0/jobs"')]).to.deep.equal([5, true]);
  });

  it('fails if Redis evicts keys to make room', async () => {
    const flags = ['--maxmemory', '4mb', '--maxmemory-policy', 'allkeys-lru'];
    await using small = await RedisServer.start(flags, 'valkey-server');
    await store(...names(8_000).map((name) => ({ key: PREFIX + name, value: 'x'.repeat(1_000) })));
    const { code, stderr } = await runExport(small.url);
    expect(stderr).to.match(/has evicted \d+ keys during the export: raise its maxmemory/);
    expect(code).to.equal(1);
  });

  it('brings back the names that the import has to hash', async () => {
    for (const key of ['~shiplog-long/x', 'long'.repeat(500), Buffer.of(0xff)]) {
      await redis.client.set(key, 'é');
    }
    await redis.client.hset(Buffer.of(0xfe), 'a', '1');
    const digest = await redis.client.call('DEBUG', 'DIGEST');
    expect(JSON.parse((await runImport()).stdout)).to.include({ keys: 4, leftOut: 0 });
    const stored = await node.request('GET', `/get/${new KeyLayout(PREFIX).storedKey('~shiplog-long/x')}`);
    expect(stored.body).to.equal('"~shiplog-long/x"\né');
    await redis.client.flushall();
    await runExport();
    expect(await redis.client.call('DEBUG', 'DIGEST')).to.equal(digest);
  });

  it('warns that a longer prefix shortens the names, and keeps them with --strip-prefix', async () => {
    const sessions = ['session:1', 'session:'.padEnd(2_000, 'x')];
    for (const key of [...sessions, 'other']) await redis.client.set(key, '1');
    await runImport();
    await redis.client.flushall();
    const exportSessions = (...flags: string[]) =>
      run('export', redis.url, '--prefix', `${PREFIX}session:`, ...flags);

    expect((await exportSessions()).stderr).to.include(`to keep the names, add --strip-prefix ${PREFIX}`);
    expect(await redis.client.keys('*')).to.deep.equal(['1']);
    await redis.client.flushall();
    expect((await exportSessions('--strip-prefix', PREFIX)).stderr).not.to.include('keep the names');
    expect(await redis.client.keys('*')).to.have.members(sessions);
    expect((await exportSessions('--strip-prefix', 'redis/1/')).code).to.equal(2);
  });

  it('warns of --add-prefix and --strip-prefix without their last slash', async () => {
    const slip = PREFIX.slice(0, -1);
    expect((await run('import', redis.url, '--add-prefix', slip)).stderr).to.include(
      `--add-prefix ${PREFIX}`,
    );
    const { stderr } = await run('export', redis.url, '--prefix', PREFIX, '--strip-prefix', slip);
    expect(stderr).to.include(`pass --strip-prefix ${PREFIX}`);
  });

  it('leaves a key in Redis alone if a page is altered or missing, or the value is damaged', async () => {
    await redis.client.sadd('large', names(500));
    await runImport();
    const root = (await node.request('GET', `/get/${PREFIX}large`)).body;
    const key = pageKeyOf(`${PREFIX}large`, decodeIndex(root).refs[0]!.id);
    for (const [damagedKey, value, reason] of [
      [key, `${typeMarkOf('set')}["a"]}`, 'is altered'],
      [key, undefined, 'is missing'],
      [`${PREFIX}large`, `${typeMarkOf('set')}[`, 'no valid set'],
    ] as const) {
      await damageRow(node, damagedKey, value);
      const { code, stderr } = await runExport();
      expect([code, await redis.client.scard('large')], `${reason}: ${stderr}`).to.deep.equal([1, 500]);
      expect(stderr).to.include('"redis/0/large" is damaged').and.include(reason);
    }
  });

  it('says how many keys arrived before Redis was full', async () => {
    await store(...names(8).map((key) => ({ key: PREFIX + key, value: 'x'.repeat(MIB / 2) })));
    const usedBytes = Number(/used_memory:(\d+)/.exec(await redis.client.info('memory'))![1]);
    await redis.client.config('SET', 'maxmemory', usedBytes + 3 * MIB);
    const { code, stdout } = await runExport(redis.url, '--json');
    await redis.client.config('SET', 'maxmemory', 0);
    expect(code).to.equal(1);
    expect(JSON.parse(stdout)).to.include({ keys: await redis.client.dbsize(), code: 'redis-failed' });
    expect(stdout).to.include('OOM');
  });

  it('fails on a replica', async () => {
    await store({ key: `${PREFIX}k`, value: '1' });
    await redis.client.replicaof('127.0.0.1', redis.port);
    const { code, stderr } = await runExport();
    await redis.client.replicaof('NO', 'ONE');
    expect(code).to.equal(1);
    expect(stderr).to.include('READONLY').and.include('0 keys arrived');
  });

  it('asks for a password, and needs only the documented ACL', async () => {
    await store({ key: `${PREFIX}k`, value: '1' });
    await redis.client.acl(
      'SETUSER',
      'ann',
      'on',
      '>word',
      '~*',
      '+@write',
      '+@read',
      '+@transaction',
      '+select',
    );
    await redis.client.config('SET', 'requirepass', 'secret');
    const refused = await runExport();
    const accepted = await runExport(`valkey://ann:word@127.0.0.1:${redis.port}/3`);
    await redis.client.config('SET', 'requirepass', '');
    expect([refused.code, accepted.code]).to.deep.equal([77, 0]);
    expect(refused.stderr).to.include('REDISCLI_AUTH');
    expect(await redis.client.info('keyspace')).to.include('db3:keys=1');
  });

  it('fails if the link breaks', async () => {
    await store(...names(1_000).map((key) => ({ key: PREFIX + key, value: '1' })));
    const proxy = await TcpProxy.to(redis.port);
    // The cut comes after the reply to INFO, among those to the writes.
    proxy.faultOf = () => ({ cutAfterBytes: 5_000 });
    const { code, stderr } = await runExport(proxy.url.replace('http', 'redis'));
    await proxy.close();
    expect(code).to.equal(4);
    expect(stderr).to.include('lost the connection').and.include('at least 0 keys arrived');
  });

  it('refuses a Redis Cluster', async () => {
    await using shard = await RedisServer.start([
      '--cluster-enabled',
      'yes',
      '--cluster-port',
      String(await freePort()),
    ]);
    const { code, stderr } = await runExport(shard.url);
    expect(code).to.equal(1);
    expect(stderr).to.include('is part of a Redis Cluster');
  });

  it('names the prefix to pass if the flags choose no single database', async () => {
    for (const flags of [[], ['--prefix', 'redis/']]) {
      const { code, stderr } = await run('export', `${redis.url}/2`, ...flags);
      expect(code).to.equal(2);
      expect(stderr).to.include('--prefix redis/2/');
    }
  });
});
