import { once } from 'node:events';
import { connect as connectTls } from 'node:tls';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { FaultyLink } from './faulty-link.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { describeOnBothPaths } from './write-paths.ts';

const FLUSH_GROUP = `
  local cursor, count = '0', 0
  repeat
    local page = redis.call('scan', cursor, 'match', ARGV[1])
    for _, key in ipairs(page[2]) do count = count + redis.call('del', key) end
    cursor = tonumber(page[1])
  until cursor == 0
  return count`;

describeOnBothPaths('a gateway, with what real sites send', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let link: FaultyLink;
  let local: LocalGateway;
  let redis: Redis;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    link = await FaultyLink.to(node, path);
    local = await startLocalGateway([link]);
    redis = new Redis(local.port, '127.0.0.1');
    await redis.flushall();
  });
  afterEach(async () => {
    redis.disconnect();
    await local[Symbol.asyncDispose]();
    await link[Symbol.asyncDispose]();
  });

  /** Writes keys in one transaction, as Django's `set_many` does. */
  async function setMany(prefix: string, count: number, value: string | Buffer = '1'): Promise<string[]> {
    const keys = Array.from({ length: count }, (_, index) => `${prefix}${index}`);
    const multi = redis.multi().mset(new Map(keys.map((key) => [key, value])));
    for (const key of keys) multi.expire(key, 600);
    await multi.exec();
    return keys;
  }

  it('sets 10,000 keys at once, and reads and deletes more than a batch holds', async () => {
    const keys = [...(await setMany('a', 10_000)), ...(await setMany('b', 7_000, '2'))];
    expect((await redis.mget(keys)).join('')).to.equal('1'.repeat(10_000) + '2'.repeat(7_000));
    expect(await redis.exists(keys)).to.equal(17_000);
    expect(await redis.mset(keys.flatMap((key) => [key, '3'])).catch(String)).to.include(
      'nothing was written',
    );
    expect(await redis.get('a0')).to.equal('1');
    expect(await redis.del([...keys, 'missing'])).to.equal(17_000);
  });

  it('sets and reads 200 binary pages of 100 kB at once', async () => {
    const page = Buffer.alloc(100_000, 0x80);
    const keys = await setMany('page', 200, page);
    expect((await redis.mgetBuffer(keys)).filter((value) => value?.equals(page))).to.have.length(200);
    const [[, inTransaction]] = (await redis.multi().mgetBuffer(keys).exec()) as [[null, Buffer[]]];
    expect(inTransaction.filter((value) => value.equals(page))).to.have.length(200);
  });

  it('reads no value for a write that needs none', async () => {
    const keys = await setMany('k', 20);
    await redis.multi().del('k0').mset('k1', 2).expire('k2', 900, 'GT').persist('k3').setnx('k4', 2).exec();
    expect(await redis.eval("return redis.call('del', unpack(KEYS))", 20, ...keys)).to.equal(19);
    expect(
      link.requests.filter((request) => /\/get\/\S*%2Fk|\/mget(?!\?(values=false|facts))/.test(request)),
    ).to.deep.equal([]);
  });

  it('lets a script scan several pages and delete what it finds', async () => {
    await setMany('shop:', 2_500);
    await setMany('other:', 5);
    expect(await redis.eval(FLUSH_GROUP, 0, 'shop:*')).to.equal(2_500);
    expect(await redis.dbsize()).to.equal(5);
  });

  it('lets a script read 300 keys that it has not declared', async () => {
    await setMany('n', 300);
    const sum = "local sum = 0 for n = 0, 299 do sum = sum + redis.call('get', 'n' .. n) end return sum";
    expect(await redis.eval(sum, 0)).to.equal(300);
  });

  it('runs a script that would never end on empty values', async () => {
    const keys = await setMany('k', 9, 'ab');
    const repeat =
      "local part, text = redis.call('get', KEYS[1]), '' while #text < 6 do text = text .. part end return text";
    expect(await redis.eval(repeat, 9, ...keys)).to.equal('ababab');
  });

  it('continues a SCAN on another gateway, and by itself while it can not write', async () => {
    const keys = await setMany('k', 1_500);
    await using second = await startLocalGateway([node]);
    const other = new Redis(second.port, '127.0.0.1');
    const [cursor, firstPage] = await redis.scan(0);
    const [end, lastPage] = await other.scan(cursor).finally(() => other.disconnect());
    expect([end, ...firstPage, ...lastPage]).to.deep.equal(['0', ...keys.sort()]);

    link.refuse(/cursors/);
    expect((await redis.scanStream().toArray()).flat()).to.deep.equal(keys);
  });

  it('counts commands, hits and keys for INFO', async () => {
    await setMany('k', 3);
    await redis.set('permanent', 'text');
    await redis.get('k0');
    await redis.mget('k1', 'missing');
    await redis.incr('permanent').catch(String);
    expect(await redis.info('stats')).to.include('keyspace_hits:2\r\nkeyspace_misses:1');
    expect(await redis.info('commandstats')).to.match(/cmdstat_incr:calls=1,.*failed_calls=1/);
    await using fresh = await startLocalGateway([node]);
    const monitor = new Redis(fresh.port, '127.0.0.1');
    await eventually(async () => (await monitor.info()).includes('db0:keys=4,expires=3')).finally(() =>
      monitor.disconnect(),
    );
  });

  it('raises no alarm for the features that clients try when they connect', async () => {
    expect(await redis.call('client', 'maint_notifications', 'on').catch(String)).to.include('unknown');
    expect(await redis.call('sentinel', 'masters').catch(String)).to.include('unknown');
    expect(local.log).to.deep.equal([]);
  });

  it('ends a connection that begins with TLS, and logs the cause', async () => {
    await once(connectTls(local.port, '127.0.0.1'), 'error');
    expect(local.log.join()).to.include('the client speaks TLS');
  });
});
