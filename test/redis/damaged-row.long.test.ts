import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { changeTable } from '../support/damage-row.ts';
import { GatewayRig } from './gateway-rig.ts';
import { describeOnBothPaths } from './write-paths.ts';

describeOnBothPaths('a damaged row behind a gateway', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node', { 'cache-bytes': 0 });
  });
  after(() => cluster.dispose());

  it('fails only the commands that read it, and SET and DEL heal it', async () => {
    await using rig = await GatewayRig.start(node, { path });
    await rig.wire.call('mset', 'good', 'x', 'bad1', 'x', 'bad2', 'x');
    await node.digest(await node.visibleLsn());
    changeTable(await node.databasePath(), `UPDATE kv SET value = 'y' WHERE key GLOB '${rig.prefix}0/bad*'`);
    const script = "return redis.call('strlen', KEYS[1])";
    for (const command of [['strlen'], ['eval', script, '1']]) {
      const replies = await rig.wire.pipeline(['good', 'bad1', 'good'].map((key) => [...command, key]));
      expect([replies[0], replies[2]]).to.deep.equal([':1\r\n', ':1\r\n']);
      expect(replies[1]).to.include('row-damaged');
    }
    const appended = await rig.wire.pipeline(['good', 'bad1', 'good'].map((key) => ['append', key, 'z']));
    expect([appended[0], appended[2]]).to.deep.equal([':2\r\n', ':3\r\n']);
    expect(appended[1]).to.include('row-damaged');
    expect(await rig.wire.call('set', 'bad1', 'new')).to.equal('+OK');
    expect(await rig.wire.call('del', 'bad2')).to.equal(':1');
    expect(
      await rig.wire.pipeline([
        ['strlen', 'bad1'],
        ['exists', 'bad2'],
      ]),
    ).to.deep.equal([':3\r\n', ':0\r\n']);
  });
});
