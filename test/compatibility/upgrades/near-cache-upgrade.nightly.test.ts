import { join } from 'node:path';
import { expect } from 'chai';
import { type GatewayProcess, spawnGateway } from '../../redis/gateway-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type Flags, type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { type Release, checkOut, isInHistory } from '../../support/previous-version.ts';
import { skipNaming } from '../../support/requires.ts';
import { ServerProcess } from '../../support/server-process.ts';

/** Its gateway requests no cache leases, and its nodes grant none. */
const EARLIER: Release = { version: 'before the near cache', commit: '2623e8c3' };

describe(`the near cache beside gateways and nodes of commit ${EARLIER.commit}`, () => {
  let cluster: TestCluster;
  let earlier: string;
  let flags: Flags;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let gateway: GatewayProcess;
  let wire: Wire;

  before(async function () {
    if (!isInHistory(EARLIER)) {
      skipNaming(this, `needs commit ${EARLIER.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    earlier = checkOut(EARLIER, join(cluster.directory, 'earlier'));
    flags = { 'ack-default': 'step', arbiter: `file://${cluster.directory}/arbiter` };
    primary = await cluster.start('primary', flags);
    replica = await cluster.start('replica', { ...flags, follow: primary.url }, earlier);
    await cluster.inStep();
    gateway = await spawnGateway([primary, replica]);
    wire = new Wire(gateway.port);
  });
  after(async () => {
    wire?.[Symbol.dispose]();
    await gateway?.server.kill();
    await cluster?.dispose();
  });

  it('shows each write of an old gateway to a key that a new primary has leased', async () => {
    const port = await freePort();
    const oldGateway = await ServerProcess.start({
      command: [earlier, 'redis', '--port', String(port), '--url', `${primary.url},${replica.url}`],
      isReady: (output) => output.includes('listens at'),
    });
    try {
      using oldWire = new Wire(port);
      for (const value of ['1', '2', '3']) {
        await untilLeased('key');
        expect(await oldWire.call('set', 'key', value)).to.equal('+OK');
        expect(await wire.call('get', 'key')).to.equal(`$1 ${value}`);
      }
    } finally {
      await oldGateway.kill();
    }
  });

  it('shows the first write of an old node that has taken over from a primary with cache leases', async () => {
    await eventually(async () => (await replica.status()).failover!.isPossible);
    await untilLeased('key');
    // A frozen primary closes no connection, so only the end of its lease stops the gateway's hits.
    primary.signal('SIGSTOP');
    await eventually(async () => (await replica.status()).state === 'primary');
    await replica.set('redis/0/key', 'new');
    expect(await wire.call('get', 'key')).to.equal('$3 new');
  });

  it('serves reads from a pair of old nodes, without hits or errors', async () => {
    await primary.kill();
    const second = await cluster.start('second', { ...flags, follow: replica.url }, earlier);
    await second.caughtUpWith(replica);
    await using newGateway = await spawnGateway([replica, second]);
    using newWire = new Wire(newGateway.port);
    await eventually(async () => {
      for (let read = 0; read < 20; read += 1) expect(await newWire.call('get', 'key')).to.equal('$3 new');
      return (await figureOf(newWire, 'refusal')) !== 'none';
    });
    expect(await newWire.call('get', 'key')).to.equal('$3 new');
    expect(await figureOf(newWire, 'hits')).to.equal('0');
  });

  async function untilLeased(key: string): Promise<void> {
    const hits = await figureOf(wire, 'hits');
    await eventually(async () => {
      await wire.call('get', key);
      return (await figureOf(wire, 'hits')) !== hits;
    });
  }
});

async function figureOf(wire: Wire, name: string): Promise<string> {
  const [info] = await wire.pipeline([['info', 'shiplog']]);
  return new RegExp(`^shiplog_near_cache_${name}:(.*)`, 'm').exec(info!)![1]!;
}
