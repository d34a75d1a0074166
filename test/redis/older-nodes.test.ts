import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';

const FACTS = /^POST \/mget\?facts=true/;
const WARNING = 'a node runs a release before 0.33.0';

describe('a gateway that stores lists or streams', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node', { 'run-redis-commands': 'false' });
  });
  after(() => cluster.dispose());

  const warningsOf = ({ local }: GatewayRig): readonly string[] =>
    local.log.filter((line) => line.includes(WARNING));

  for (const command of ['rpush jobs a', 'xadd events * a b']) {
    it(`warns after ${command} on an older node, but not after other writes`, async () => {
      await using rig = await GatewayRig.start(node, { path: 'optimistic' });
      await rig.wire.call('hset', 'h', 'a', '1');
      await rig.wire.call('hgetall', 'h');
      expect(warningsOf(rig)).to.deep.equal([]);
      await rig.wire.call(...command.split(' '));
      await eventually(async () => warningsOf(rig).length === 1);
    });
  }

  it('warns only when a node tells of an older member, and asks again after a minute', async () => {
    await using rig = await GatewayRig.start(node);
    await rig.wire.call('hset', 'h', 'a', '1');
    const countBefore = rig.countRequests(FACTS);
    await rig.wire.call('rpush', 'jobs', 'a');
    await eventually(async () => rig.countRequests(FACTS) > countBefore);
    await rig.wire.call('rpush', 'jobs', 'b');
    expect(warningsOf(rig)).to.deep.equal([]);
    const facts = { position: '1.c04d-1', timeMs: Date.now(), hasRedisRoute: true, lowestWriteLevel: 8 };
    rig.link.answers = (request) =>
      FACTS.test(request) ? { status: 200, body: JSON.stringify(facts) } : undefined;
    rig.clock.advanceSync(60_000);
    await rig.wire.call('rpush', 'jobs', 'c');
    await eventually(async () => warningsOf(rig).length === 1);
  });
});
