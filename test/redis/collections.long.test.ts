import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { type GatewayProcess, spawnGateway } from './gateway-process.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire, itemsOf } from './wire.ts';
import { NODE_FLAGS, describeOnBothPaths } from './write-paths.ts';

const LIMIT_BYTES = 32_768;
const FORMAT_CASES = {
  hash: {
    write: ['hset', 'key', 'user', 'Zo\xc3\xab', 'token', '\xff\0'],
    read: ['hvals', 'key'],
    items: ['Zo\xc3\xab', '\xff\0'],
  },
  set: { write: ['sadd', 'key', 'b', 'a\n'], read: ['smembers', 'key'], items: ['b', 'a\n'] },
  zset: {
    write: ['zadd', 'key', 'inf', 'late', '-1.5', 'early'],
    read: ['zmscore', 'key', 'early', 'late'],
    items: ['-1.5', 'inf'],
  },
  string: { write: ['set', 'key', typeMarkOf('set')], read: ['mget', 'key'], items: [typeMarkOf('set')] },
};

describeOnBothPaths('collections in the gateway', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let gateway: GatewayProcess;
  let wire: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node', NODE_FLAGS[path]);
    gateway = await spawnGateway([node], '--collection-size', '32KiB');
    wire = new Wire(gateway.port);
  });
  beforeEach(() => wire.call('flushdb'));
  after(async () => {
    wire.socket.destroy();
    await Promise.all([gateway.server.kill(), cluster.dispose()]);
  });

  const listOf = async (...argv: string[]): Promise<string[]> => itemsOf((await wire.pipeline([argv]))[0]!);

  for (const [type, { write, read, items }] of Object.entries(FORMAT_CASES)) {
    it(`write and read a ${type} of format 1`, async () => {
      const fixture = readFileSync(new URL(`../fixtures/collections-1/${type}.txt`, import.meta.url), 'utf8');
      await wire.call(...write);
      expect(await node.get('redis/0/key')).to.equal(fixture);
      expect((await listOf(...read)).map(textOf)).to.deep.equal(items);
    });
  }

  it('are refused whole beyond the limit, and logged and counted before', async () => {
    const half = 'x'.repeat(LIMIT_BYTES / 2);
    expect(await wire.call('hset', 'cart', 'first', half)).to.equal(':1');
    await eventually(async () => /the hash '#[\da-f]{8}' has passed half/.test(gateway.server.output));

    const commands = [
      ['incr', 'count'],
      ['hset', 'cart', 'small', '1', 'second', half],
      ['hlen', 'cart'],
    ];
    const refusal = `-ERR nothing was written: the hash 'cart' would exceed the limit of ${LIMIT_BYTES} bytes (--collection-size)\r\n`;
    expect((await wire.pipeline([['multi'], ...commands, ['exec']])).at(-1)).to.equal(refusal);
    expect(await wire.pipeline(commands)).to.deep.equal([':1\r\n', refusal, ':1\r\n']);
    expect(await wire.call('info', 'shiplog'))
      .to.contain('large_collection_writes:1')
      .and.contain('refused_collection_writes:2');
    expect(gateway.server.output).not.to.include('cart');
  });

  it('are not decoded beyond 16 MiB in one transaction', async () => {
    const large = `${typeMarkOf('set')}["${'x'.repeat(8_400_000)}"]}`;
    for (const key of ['a', 'b']) await node.set(`redis/0/${key}`, large);
    expect(await wire.call('sdiff', 'a', 'b')).to.contain('the collections have more than');
    expect(await wire.call('scard', 'a')).to.equal(':1');
  });

  it('may shrink while they are beyond the limit', async () => {
    await node.set('redis/0/key', `${typeMarkOf('set')}[\n"a",\n"${'x'.repeat(LIMIT_BYTES)}"\n]}`);
    expect(await wire.call('srem', 'key', 'a')).to.equal(':1');
    expect(await wire.call('sadd', 'key', 'a')).to.contain('would exceed');
  });

  for (const body of [
    '[["a","1"]',
    '[]}',
    '[["a",1]]}',
    '[["a","1"],["a","2"]]}',
    '[["a",{"base64":"?"}]]}',
  ]) {
    it(`are not overwritten if they are damaged as ${body}`, async () => {
      await node.set('redis/0/key', typeMarkOf('hash') + body);
      expect(await wire.call('hgetall', 'key')).to.contain("-ERR the hash 'key' is damaged");
      expect(await wire.call('hset', 'key', 'b', '2')).to.contain("-ERR the hash 'key' is damaged");
      expect(await node.get('redis/0/key')).to.equal(typeMarkOf('hash') + body);
    });
  }

  it('are scanned in pages, with no member missed while others are removed', async () => {
    await wire.call('sadd', 'key', ...numbers(2_500));
    const pageSizes = [];
    let cursor = '0';
    do {
      const [next, page] = await listOf('sscan', 'key', cursor);
      cursor = textOf(next!);
      pageSizes.push(await wire.call('srem', 'key', ...itemsOf(page!).map(textOf)));
    } while (cursor !== '0');
    expect(pageSizes).to.deep.equal([':1000', ':1000', ':500']);
  });

  it('count each increment once beside conflicts and refusals on other keys', async () => {
    await using first = await startLocalGateway([node], { collectionBytesMax: 1_024 });
    const repeat = async (port: number, ...argv: string[]): Promise<void> => {
      using own = new Wire(port);
      for (let count = 0; count < 10; count += 1) await own.call(...argv);
    };
    const keys = numbers(6);
    await Promise.all([
      ...keys.map((key) => repeat(first.port, 'hincrby', key, 'count', '1')),
      repeat(first.port, 'sadd', 'large', 'x'.repeat(1_024)),
      repeat(gateway.port, 'hincrby', '0', 'count', '1'),
    ]);
    const counts = await wire.pipeline(keys.map((key) => ['hget', key, 'count']));
    expect(counts.map(textOf)).to.deep.equal(['20', '10', '10', '10', '10', '10']);
    expect(first.gateway.figures().refusedCollectionWrites).to.equal(10);
  });

  it('give each member to one SPOP of two gateways, in random order', async () => {
    await using second = await startLocalGateway([node]);
    await wire.call('sadd', 'key', ...numbers(60));
    const popped: string[] = [];
    const popAll = async (port: number): Promise<void> => {
      using own = new Wire(port);
      for (let count = 0; count < 15; count += 1) popped.push(...(await own.pipeline([['spop', 'key']])));
    };
    await Promise.all([gateway.port, second.port, gateway.port, second.port].map(popAll));
    expect(popped.map(textOf)).to.have.members(numbers(60));
    expect(Math.max(...popped.slice(0, 20).map(textOf).map(Number))).to.be.above(29);
  });
});

describe('WAIT in the gateway', () => {
  for (const level of ['step', 'local']) {
    it(`counts a replica only while it has the writes, at the level ${level}`, async () => {
      const cluster = await TestCluster.create();
      try {
        const primary = await cluster.start('primary', { 'ack-default': level });
        const replica = await cluster.start('replica', { 'ack-default': level, follow: primary.url });
        await using gateway = await startLocalGateway([primary]);
        using wire = new Wire(gateway.port);
        await wire.call('set', 'key', '1');
        expect(await wire.call('wait', '1', '0')).to.equal(':1');
        await replica.stop();
        expect(await wire.call('set', 'key', '2')).to.equal('+OK');
        expect(await wire.call('wait', '1', '10')).to.equal(':0');
      } finally {
        await cluster.dispose();
      }
    });
  }
});

function numbers(count: number): string[] {
  return Array.from({ length: count }, (_, index) => String(index));
}

function textOf(bulkString: string): string {
  return bulkString.slice(bulkString.indexOf('\r\n') + 2, -2);
}
