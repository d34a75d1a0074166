/** PUBSUB and CLIENT LIST cover all live gateways. */
import { expect } from 'chai';
import { connect } from '../../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig } from '../gateway-rig.ts';
import { Listener } from './listener.ts';

const ANSWERS = /"kind\\":\\"answer/;
const QUESTIONS = /"kind\\":\\"question/;

describe('questions to all gateways', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let near: GatewayRig;
  let far: GatewayRig;

  /** The first question of a gateway waits until it has listened for the others. */
  async function join(rig: GatewayRig): Promise<void> {
    await rig.clock.stepUntil(rig.wire.call('pubsub', 'numpat'));
  }

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    near = await GatewayRig.start(node, { name: 'near' });
    far = await GatewayRig.start(node, { name: 'far away', prefix: near.prefix });
    await join(near);
    await join(far);
  });
  afterEach(() => Promise.all([near, far].map((rig) => rig[Symbol.asyncDispose]())));

  it('count the subscribers of both, and each channel and pattern once', async () => {
    using one = await Listener.on(near.local.port, 'subscribe', 'news');
    using other = await Listener.on(far.local.port, 'subscribe', 'news');
    await other.call('subscribe', '\xff');
    await Promise.all([one, other].map((listener) => listener.call('psubscribe', 'n*')));
    expect(await near.wire.call('pubsub', 'numsub', 'news', '\xff', 'x')).to.equal(
      '*6 $4 news :2 $1 \xff :1 $1 x :0',
    );
    expect(await near.wire.call('pubsub', 'channels')).to.equal('*2 $4 news $1 \xff');
    expect(await near.wire.call('pubsub', 'channels', '?')).to.equal('*1 $1 \xff');
    expect(await near.wire.call('pubsub', 'numpat')).to.equal(':1');
  });

  it('count shard channels apart from the others', async () => {
    using one = await Listener.on(near.local.port, 'ssubscribe', 'news');
    using other = await Listener.on(far.local.port, 'ssubscribe', 'news');
    await one.call('subscribe', 'plain');
    await other.call('ssubscribe', 'x');
    expect(await near.wire.call('pubsub', 'shardnumsub', 'news', 'plain')).to.equal(
      '*4 $4 news :2 $5 plain :0',
    );
    expect(await near.wire.call('pubsub', 'shardchannels')).to.equal('*2 $4 news $1 x');
    expect(await near.wire.call('pubsub', 'shardchannels', '?')).to.equal('*1 $1 x');
    expect(await near.wire.call('pubsub', 'channels')).to.equal('*1 $5 plain');
    expect(await near.wire.call('client', 'list')).to.contain('sub=0 psub=0 ssub=2');
  });

  it("list the other gateway's clients, with what they do", async () => {
    await far.send('client setname "a worker"\r\nselect 2\r\nbrpop jobs 0\r\n');
    await eventually(async () => far.local.gateway.figures().blockedClients === 1);
    using _listener = await Listener.on(far.local.port, 'subscribe', 'news');
    const listed = await near.wire.call('client', 'list');
    expect(listed.match(/gateway=\S+/g)).to.deep.equal([
      'gateway=near',
      ...Array(3).fill('gateway=far_away'),
    ]);
    expect(listed).to.match(/name=a_worker .* flags=b db=2 .* cmd=brpop /);
    const subscribers = await near.wire.call('client', 'list', 'type', 'pubsub');
    expect(subscribers).to.match(/^\$\d+ id=.* flags=P db=0 sub=1 .*$/);
  });

  it('wait for a gateway that is slow', async () => {
    using _listener = await Listener.on(far.local.port, 'subscribe', 'news');
    far.link.holds = ANSWERS;
    const counted = near.wire.call('pubsub', 'numsub', 'news');
    await far.link.untilHolding();
    await near.clock.advance(1_500);
    await far.link.deliver();
    expect(await counted).to.equal('*2 $4 news :1');
  });

  it('wait only once for a gateway that is silent, and count it again after its answer', async () => {
    using _listener = await Listener.on(far.local.port, 'subscribe', 'news');
    const count = (): Promise<string> => near.wire.call('pubsub', 'numsub', 'news');
    far.link.holds = ANSWERS;
    expect(await near.clock.stepUntil(count())).to.equal('*2 $4 news :0');
    expect(await count()).to.equal('*2 $4 news :0');
    await far.link.deliver();
    await eventually(async () => (await count()) === '*2 $4 news :1');
  });

  it('do not reach a gateway with another prefix', async () => {
    await using stranger = await GatewayRig.start(node);
    await join(stranger);
    expect((await stranger.wire.call('client', 'list')).match(/ addr=/g)).to.have.length(1);
  });

  it('cover one gateway, with a warning, if its token may not write them', async () => {
    await using reader = await GatewayRig.start(node, { prefix: near.prefix });
    reader.link.answers = (request) => (QUESTIONS.test(request) ? problem(403, 'scope-required') : undefined);
    expect((await reader.wire.call('client', 'list')).match(/ addr=/g)).to.have.length(1);
    expect(reader.local.log.join()).to.include('cover only this gateway');
  });

  it('ignore a value that no gateway has written', async () => {
    const key = `${near.prefix}channels/~shiplog-long/surveys`;
    const client = connect(node.url);
    for (const value of ['no JSON', '{"kind":"question"}']) {
      await client.batch([{ set: key, value }, { del: key }]);
    }
    expect((await near.wire.call('client', 'list')).match(/ addr=/g)).to.have.length(2);
  });
});
