import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type SinonStub, stub } from 'sinon';
import { NodeRestart } from '../../../lib/tools/installer/node-restart.ts';
import { LOCK_KEY } from '../../../lib/tools/installer/restart-lock.ts';
import { ShiplogClient } from '../../../lib/client/admin/shiplog-client.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { createTestContext, until } from '../../cli/test-context.ts';

describe('NodeRestart', () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
    await cluster.startPair();
  });
  after(() => cluster.dispose());

  function restartOf({ name, port }: NodeProcess, context = createTestContext()): Promise<NodeRestart> {
    const file = join(cluster.directory, `${name}.json`);
    writeFileSync(file, JSON.stringify({ name, port }));
    return NodeRestart.open(context, file);
  }

  it('lets two machines that begin at once take turns, and leaves no key', async () => {
    const context = createTestContext();
    const steps: string[] = [];
    await Promise.all(
      cluster.nodes.map(async (node) => {
        const restart = await restartOf(node, context);
        await restart.prepare(60);
        steps.push(`stop a ${(await node.status()).role}`);
        await until(() => steps.length > 1 || context.said.stderr.includes('has its turn'));
        steps.push('start');
        await restart.finish(60);
      }),
    );
    expect(steps).to.deep.equal(['stop a replica', 'start', 'stop a replica', 'start']);
    expect(await cluster.nodes[0]!.get(LOCK_KEY)).to.equal(undefined);
  });

  describe('with a successor that refuses to take over', () => {
    const refusal = { type: 'refused', code: 'promotion-refused', message: 'the primary is silent' } as const;
    let promote: SinonStub;
    let primary: NodeProcess;

    beforeEach(async () => {
      promote = stub(ShiplogClient.prototype, 'promote');
      const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
      primary = cluster.nodes[statuses.findIndex(({ role }) => role === 'primary')]!;
    });
    afterEach(() => promote.restore());

    it('asks again', async () => {
      promote.callThrough().onFirstCall().returns([refusal]);
      const restart = await restartOf(primary);
      await restart.prepare(60);
      expect((await primary.status()).role).to.equal('replica');
      await restart.finish(60);
    });

    it('gives up after the third refusal, and frees the lock', async () => {
      promote.returns([refusal]);
      const { message } = await rejectionOf((await restartOf(primary)).prepare(60));
      expect(message).to.match(/ did not take over: the primary is silent$/);
      expect(promote.callCount).to.equal(3);
      expect(await primary.get(LOCK_KEY)).to.equal(undefined);
    });
  });

  it("leaves a user's key of the lock's name alone", async () => {
    const node = cluster.nodes[0]!;
    await node.set(LOCK_KEY, 'mine');
    const { message } = await rejectionOf((await restartOf(node)).prepare(0));
    expect(message).to.include(`upgrades need the key ${LOCK_KEY}`);
    expect(await node.get(LOCK_KEY)).to.equal('mine');
    await node.delete(LOCK_KEY);
  });
});
