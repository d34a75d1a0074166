/** A subscriber gets each message once and in order, or loses its connection. */
import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig, WRITES } from '../gateway-rig.ts';
import { Listener } from './listener.ts';

const WATCHES = /^GET \/watch/;

describe('a subscriber', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let near: GatewayRig;
  let far: GatewayRig;
  let listener: Listener;

  /** Makes the gateway ask for its watch again. */
  function reload(rig: GatewayRig): void {
    rig.local.gateway.reconfigure({ urls: [rig.link.url] });
  }

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    near = await GatewayRig.start(node);
    far = await GatewayRig.start(node, { prefix: near.prefix, memoryBytesMax: 16 * MIB });
    listener = await Listener.on(far.local.port, 'subscribe', 'news');
  });
  afterEach(async () => {
    listener.socket.destroy();
    await Promise.all([near, far].map((rig) => rig[Symbol.asyncDispose]()));
  });

  it('costs no write and no further watch', async () => {
    for (let task = 0; task < 20; task += 1) {
      using waiter = await Listener.on(far.local.port, 'subscribe', `task${task}`);
      await waiter.call('unsubscribe');
    }
    expect(far.countRequests(WRITES)).to.equal(0);
    expect(far.countRequests(WATCHES)).to.equal(1);
  });

  it('gets no message from before its SUBSCRIBE, or from after its UNSUBSCRIBE', async () => {
    await far.wire.call('publish', 'sport', 'early');
    await listener.call('subscribe', 'sport');
    await listener.call('unsubscribe', 'news');
    await far.wire.call('publish', 'news', 'late');
    await far.wire.call('publish', 'sport', 'in time');
    expect(await listener.payloads(1)).to.deep.equal(['in time']);
  });

  it('gets pushes in RESP3, between the replies of any command', async () => {
    const wire = far.connect();
    await wire.pipeline([
      ['hello', '3'],
      ['psubscribe', 'n*'],
    ]);
    expect(await wire.call('publish', 'news', 'hi')).to.equal(':2');
    expect(await wire.call('ping')).to.equal('>4 $8 pmessage $2 n* $4 news $2 hi');
    expect(await wire.take(1)).to.deep.equal(['+PONG\r\n']);
  });

  it('hears neither another prefix, nor a plain write under its own', async () => {
    await using stranger = await GatewayRig.start(node);
    await stranger.wire.call('publish', 'news', 'foreign');
    await node.set(`${near.prefix}channels/news`, 'a row');
    await near.wire.call('publish', 'news', 'own');
    expect(await listener.payloads(1)).to.deep.equal(['own']);
  });

  it('gets what was published while its gateway was cut off, and its PING works meanwhile', async () => {
    await near.wire.call('publish', 'news', '1');
    expect(await listener.payloads(1)).to.deep.equal(['1']);
    far.link.refuse(/./);
    reload(far);
    await eventually(async () => far.countRequests(WATCHES) > 1);
    await near.wire.call('publish', 'news', '2');
    expect(await listener.call('ping')).to.equal('*2 $4 pong $0');
    far.link.refuse(undefined);
    await near.wire.call('publish', 'news', '3');
    expect(await far.clock.stepUntil(listener.payloads(2))).to.deep.equal(['2', '3']);
  });

  it("stays if a failover has lost only a heartbeat's position", async () => {
    await near.wire.call('publish', 'news', '1');
    await listener.payloads(1);
    const heartbeat = { status: 200, body: '{"position":"9.abcd-999"}\n' };
    const answers = [heartbeat, problem(410, 'position-lost')];
    far.link.answers = (request) => (WATCHES.test(request) ? answers.shift() : undefined);
    reload(far);
    await eventually(async () => answers.length === 0);
    await near.wire.call('publish', 'news', '2');
    expect(await listener.payloads(1)).to.deep.equal(['2']);
  });

  for (const code of ['position-lost', 'position-compacted']) {
    it(`loses its connection after ${code}, and can subscribe again`, async () => {
      far.link.answers = (request) => (WATCHES.test(request) ? problem(410, code) : undefined);
      reload(far);
      expect(await listener.closed).to.equal('');
      expect(far.local.gateway.figures().lostSubscribers).to.equal(1);
      far.link.refuse(undefined);
      using again = await Listener.on(far.local.port, 'subscribe', 'news');
      await near.wire.call('publish', 'news', 'again');
      expect(await again.payloads(1)).to.deep.equal(['again']);
    });
  }

  it('is closed if it does not read, and delays no other', async () => {
    using deaf = await Listener.on(far.local.port, 'subscribe', 'news');
    deaf.socket.pause();
    const payload = 'x'.repeat(MIB);
    while (far.local.gateway.figures().evictedConnections === 0) {
      await far.wire.call('publish', 'news', payload);
      expect((await listener.payloads(1))[0]).to.have.length(MIB);
    }
    expect(await far.wire.call('publish', 'news', 'end')).to.equal(':1');
    expect(await listener.payloads(1)).to.deep.equal(['end']);
  });

  it('learns which prefix its token lacks', async () => {
    near.link.answers = (request) => (/channels/.test(request) ? problem(403, 'prefix-required') : undefined);
    const refusal = `-NOPERM pub/sub needs a gateway whose access token covers the prefix ${near.prefix}channels/`;
    expect(await near.wire.call('subscribe', 'news')).to.equal(refusal);
    expect(await near.wire.call('publish', 'news', 'hello')).to.equal(refusal);
  });
});
