/** A gateway and a node refuse each other if one shows a release that is too old. */
import { expect } from 'chai';
import { oldReleaseMessage } from '../../lib/protocol/old-release.ts';
import { stopsStart } from '../../lib/redis/server/gateway-server.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';
import { documentOf } from './primary/commands/redis-request.ts';

const OLD_NODE = oldReleaseMessage('a node of this cluster');
const UNKNOWN_LEVEL = problem(400, 'bad-request');

describe('an old release', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  for (const [name, answer] of Object.entries({
    'does not know the read level `any`': UNKNOWN_LEVEL,
    'does not know the question': problem(400, 'unknown-parameter'),
  })) {
    it(`stops a gateway's start if a node ${name}`, async () => {
      await using rig = await GatewayRig.start(node);
      rig.link.answers = (request) => (request.includes('facts=true&read=any') ? answer : undefined);
      const error = await rig.local.gateway.tryCluster().catch((thrown: unknown) => thrown);
      expect(error).to.include({ message: OLD_NODE }).and.satisfy(stopsStart);
    });
  }

  it("fails a running gateway's commands, until the nodes are upgraded", async () => {
    await using rig = await GatewayRig.start(node);
    let isOld = true;
    rig.link.answers = (request) =>
      isOld && request.includes('facts=true&read=any') ? UNKNOWN_LEVEL : undefined;
    expect(await rig.wire.call('append', 'k', 'x')).to.equal(`-ERR outdated-member: ${OLD_NODE}`);
    expect(rig.countRequests(WRITES)).to.equal(0);
    isOld = false;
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
