/** An import and an export keep the consumer groups of a stream: see lib/redis/evaluator/README.md. */
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { fieldsOf } from '../../../lib/redis/import/redis-sequences.ts';
import { startLocalGateway } from '../local-gateway.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { type Finished, shiplog } from '../../cli/shiplog-process.ts';

const PREFIX = 'redis/0/';
const HOUR_MS = 3_600_000;
const BINARY = Buffer.of(0xff, 0, 10);
const FILL = "for id = 1, ARGV[1] do redis.call('xadd', KEYS[1], id .. '-0', 'job', string.rep('x', 60)) end";

/** Describes a stream, with times in whole hours, and with its names in hex. */
async function describeStream(client: Redis, key: string): Promise<unknown> {
  const call = async (name: string, ...args: (string | Buffer)[]): Promise<unknown[][]> =>
    (await client.callBuffer(name, args)) as unknown[][];
  const hex = (name: unknown): string => (name as Buffer).toString('hex');
  const groups: unknown[] = [];
  for (const group of (await call('XINFO', 'GROUPS', key)).map(fieldsOf)) {
    const name = group['name'] as Buffer;
    const consumers = (await call('XINFO', 'CONSUMERS', key, name)).map(fieldsOf);
    const pending = await call('XPENDING', key, name, '-', '+', '100000');
    groups.push([
      `${hex(name)} ${String(group['last-delivered-id'])} ${String(group['entries-read'])}`,
      consumers.map((each) => `${hex(each['name'])} ${String(each['pending'])}`),
      pending.map(([id, owner, idleMs, count]) =>
        [id, hex(owner), Math.round(Number(idleMs) / HOUR_MS), count].join(),
      ),
    ]);
  }
  const info = fieldsOf(await call('XINFO', 'STREAM', key));
  const counts = ['last-generated-id', 'entries-added'].map((name) => String(info[name]));
  const entries = (await client.xrange(key, '-', '+')).map(String);
  return { groups, counts, entries, expiresAtMs: await client.call('PEXPIRETIME', key) };
}

describe('consumer groups in an import and an export', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let valkey: RedisServer;

  before(async function () {
    requires(this, 'valkey-server', 'redis-server');
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    valkey = await RedisServer.start([], 'valkey-server');
  });
  beforeEach(async () => {
    await valkey.client.flushall();
    await node.request('DELETE', '/keys?all=yes');
  });
  after(async () => {
    await valkey?.[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  async function run(args: readonly string[], url = node.url, exitCode = 0): Promise<Finished> {
    const finished = await shiplog([...args, '--url', url]);
    expect(finished.code, finished.stderr).to.equal(exitCode);
    return finished;
  }
  const importFrom = (redisUrl: string, url?: string, exitCode?: number): Promise<Finished> =>
    run(['import', redisUrl, '--collections', '--add-prefix', PREFIX], url, exitCode);

  async function addStream(client: Redis, key: string, length: number): Promise<void> {
    await client.eval(FILL, 1, key, length);
    await client
      .pipeline()
      .xgroup('CREATE', key, 'workers', 0)
      .xgroup('CREATE', key, BINARY, 0)
      .xgroup('CREATE', key, 'idle', '$')
      .xgroup('CREATECONSUMER', key, 'idle', '')
      .xreadgroup('GROUP', 'workers', 'Zoë', 'COUNT', length - 2, 'STREAMS', key, '>')
      .xreadgroup('GROUP', BINARY, BINARY, 'COUNT', length, 'STREAMS', key, '>')
      .xack(key, 'workers', '2-0')
      .xclaim(key, 'workers', 'ann', 0, '3-0', '5-0', 'IDLE', 2 * HOUR_MS, 'RETRYCOUNT', 7)
      .xdel(key, '5-0', `${length}-0`)
      .xtrim(key, 'MINID', 2)
      .exec();
  }

  it('keep their consumers and pending entries, also those of deleted entries', async () => {
    const { client } = valkey;
    await addStream(client, 'small', 9);
    await addStream(client, 'large', 5_100);
    await addStream(client, 'emptied', 9);
    await client.xtrim('emptied', 'MAXLEN', 0);
    await client.xgroup('CREATE', 'new', 'workers', '$', 'MKSTREAM');
    await client.pexpire('small', HOUR_MS);
    const keys = ['small', 'large', 'emptied', 'new'];
    const describeAll = (server: Redis): Promise<unknown> =>
      Promise.all(keys.map((key) => describeStream(server, key)));
    const original = await describeAll(client);

    await client.acl('SETUSER', 'copier', 'on', '>word', '~*', '+@read');
    expect((await importFrom(valkey.url.replace('//', '//copier:word@'))).stderr).not.to.include('groups');
    await using gateway = await startLocalGateway([node]);
    const ours = new Redis(gateway.port, '127.0.0.1');
    expect(await describeAll(ours)).to.deep.equal(original);
    expect(await ours.xreadgroup('GROUP', 'workers', 'ann', 'STREAMS', 'large', '0')).to.have.length(1);
    expect(await ours.xreadgroup('GROUP', 'workers', 'bob', 'STREAMS', 'large', '>')).to.have.length(1);
    const changed = await describeAll(ours);
    ours.disconnect();

    await client.flushall();
    await run(['export', valkey.url, '--prefix', PREFIX]);
    expect(await describeAll(client)).to.deep.equal(changed);
    expect(await client.keys('*')).to.have.members(keys);
  });

  it('come from Redis 7.0, which has one time for each consumer, and go back', async () => {
    await using redis = await RedisServer.start();
    await addStream(redis.client, 'jobs', 9);
    const original = await describeStream(redis.client, 'jobs');
    await importFrom(redis.url);
    await run(['export', redis.url, '--prefix', PREFIX]);
    expect(await describeStream(redis.client, 'jobs')).to.deep.equal(original);
  });

  it('stay behind, with advice, if the stream fits only without them', async () => {
    const key = 'no room for pages'.padEnd(1_000, '.');
    await addStream(valkey.client, key, 12);
    const flags = ['--collections', '--add-prefix', PREFIX, '--collection-size', '1KiB'];
    expect((await run(['import', valkey.url, ...flags], node.url, 5)).stderr).to.include(
      'With its pending entries',
    );
    expect(await node.get(PREFIX + key)).to.include('"lastId":"12-0"');
  });

  it('stay behind, with advice, if the Redis user may not read them', async () => {
    const keys = Array.from({ length: 7 }, (_, index) => `jobs ${index}`);
    for (const key of keys) await addStream(valkey.client, key, 9);
    await valkey.client.acl('SETUSER', 'narrow', 'on', '>word', '~*', '+@read', '-xpending');
    const { stderr } = await importFrom(valkey.url.replace('//', '//narrow:word@'), node.url, 5);
    const named = /copied without their consumer groups: (.*)/.exec(stderr)![1]!;
    expect(JSON.parse(`[${named}]`)).to.have.members(keys);
    expect(stderr).to.include('XINFO and XPENDING').and.include('7 keys are');
  });
});
