/** Fills, as two gateways and plain HTTP show them. test/data/fills.test.ts has the primary's rules. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { WRITES, GatewayRig } from './gateway-rig.ts';

describe('a cache under an async bound', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;
  let other: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    [node] = await cluster.startPair({ evict: 'fills/0/=1GiB,all,async' });
    rig = await GatewayRig.start(node, { prefix: 'fills/' });
    other = await GatewayRig.start(node, { prefix: 'fills/' });
  });
  after(async () => {
    await Promise.all([rig[Symbol.asyncDispose](), other[Symbol.asyncDispose]()]);
    await cluster.dispose();
  });

  async function fillCount(): Promise<number> {
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    return Number(/^shiplog_fills_total\S* (\d+)/m.exec(metrics)![1]);
  }

  const COLD_WRITES: Readonly<Record<string, readonly (readonly string[])[]>> = {
    SET: [['set', 'a', 'v']],
    'SET with a lifetime': [['set', 'b', 'v', 'ex', '3600']],
    'SET NX': [['set', 'c', 'v', 'nx']],
    MSET: [['mset', 'd', 'v', 'e', 'v']],
    'MULTI, HMSET, EXPIRE': [['multi'], ['hmset', 'f', 'data', 'v'], ['expire', 'f', '3600'], ['exec']],
  };
  for (const [name, commands] of Object.entries(COLD_WRITES)) {
    it(`takes ${name} for a fill, which its gateway reads at once`, async () => {
      const key = commands.find((words) => words.length > 1)![1]!;
      const countBefore = await fillCount();
      await rig.wire.pipeline(commands);
      expect(await rig.wire.call('exists', key)).to.equal(':1');
      expect(await fillCount()).to.equal(countBefore + 1);
    });
  }

  it('lists a fill at its gateway, and lets the reads of other keys pass', async () => {
    await rig.wire.call('set', 'listed', 'v');
    rig.link.requests.length = 0;
    await rig.wire.call('get', 'unrelated');
    expect(rig.countRequests(WRITES)).to.equal(0);
    expect(await rig.wire.call('keys', 'listed')).to.include('listed');
  });

  it('shows a fill to all gateways after WAIT', async () => {
    await rig.wire.call('set', 'awaited', 'v');
    expect(await rig.wire.call('wait', '1', '0')).to.equal(':1');
    expect(await other.wire.call('get', 'awaited')).to.equal('$1 v');
  });

  for (const words of [['del', 'gone'], ['hdel', 'gone', 'field'], ['flushdb'], ['flushall']]) {
    it(`lets ${words[0]} at another gateway remove a fill`, async () => {
      await other.wire.call('ttl', 'gone');
      await rig.wire.call('hset', 'gone', 'field', 'v');
      await other.wire.call(...words);
      expect(await rig.wire.call('exists', 'gone')).to.equal(':0');
    });
  }

  it('answers a write over HTTP early only if it asks for that, and names no ack', async () => {
    const ackOf = async (target: string, headers: Record<string, string>): Promise<unknown> => {
      const response = await fetch(`${node.url}/set/fills/0/${target}`, {
        method: 'POST',
        body: 'v',
        headers,
      });
      return response.ok ? response.headers.get('shiplog-ack') : await response.text();
    };
    expect(await ackOf('asking', { 'shiplog-fill': 'true' })).to.equal('memory');
    expect(await ackOf('silent', {})).to.equal('1');
    expect(await ackOf('naming?ack=step', { 'shiplog-fill': 'true' })).to.equal('1');
    expect(await ackOf('mistyped', { 'shiplog-fill': 'yes' })).to.include('Shiplog-Fill');
  });
});
