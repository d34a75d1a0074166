/** A gateway and a node refuse each other if one states a release before 1.2.0. */
import { expect } from 'chai';
import { oldReleaseMessage } from '../../lib/protocol/old-release.ts';
import { stopsStart } from '../../lib/redis/server/gateway-server.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { type CannedAnswer, problem } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';
import { documentOf } from './primary/commands/redis-request.ts';

const OLD_NODE = oldReleaseMessage('a node of this cluster');

describe('a release before 1.2.0', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  const facts = (lowestWriteLevel?: number): CannedAnswer => ({
    status: 200,
    body: JSON.stringify({ position: '1.c04d-1', timeMs: Date.now(), lowestWriteLevel }),
  });

  for (const [name, answer] of Object.entries({
    'states the level of 1.1.0': facts(13),
    'states no level': facts(),
    'does not know the question': problem(400, 'unknown-parameter'),
  })) {
    it(`stops a gateway's start if a node ${name}`, async () => {
      await using rig = await GatewayRig.start(node);
      rig.link.answers = (request) => (request.includes('facts=true') ? answer : undefined);
      const error = await rig.local.gateway.tryCluster().catch((thrown: unknown) => thrown);
      expect(error).to.include({ message: OLD_NODE }).and.satisfy(stopsStart);
    });
  }

  it("fails a running gateway's commands, until the nodes are upgraded", async () => {
    await using rig = await GatewayRig.start(node);
    let level = 13;
    rig.link.answers = (request) => (request.includes('facts=true') ? facts(level) : undefined);
    expect(await rig.wire.call('append', 'k', 'x')).to.equal(`-ERR outdated-member: ${OLD_NODE}`);
    expect(rig.countRequests(WRITES)).to.equal(0);
    level = 14;
    rig.clock.advanceSync(10_000);
    await eventually(async () => (await rig.wire.call('append', 'k', 'x')) === ':1');
  });

  it('is refused by a node if a gateway states it', async () => {
    const send = (version: number) =>
      node.request('POST', '/redis', {
        headers: { 'content-type': 'application/json', 'idempotency-key': `version-${version}` },
        body: JSON.stringify({ ...documentOf(['incr count']), version }),
      });
    const { status, body } = await send(3);
    expect([status, body.includes(oldReleaseMessage('this gateway'))]).to.deep.equal([400, true]);
    expect((await send(4)).status).to.equal(200);
  });
});
