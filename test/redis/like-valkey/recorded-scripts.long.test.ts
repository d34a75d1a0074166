import { expect } from 'chai';
import { TestCluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { spawnGateway } from '../gateway-process.ts';
import { RECORDED_SCRIPTS } from '../evaluator/lua/recorded-scripts.ts';
import { Wire } from '../wire.ts';
import { spawnValkey } from './valkey-process.ts';
import { NODE_FLAGS, describeOnBothPaths } from '../write-paths.ts';

describeOnBothPaths('the gateway beside Valkey', (path) => {
  let cluster: TestCluster | undefined;
  after(() => cluster?.dispose());

  it('gives the recorded replies to scripts, and so does Valkey', async function () {
    requires(this, 'valkey-server');
    cluster = await TestCluster.create();
    await using gateway = await spawnGateway([await cluster.start('node', NODE_FLAGS[path])]);
    await using valkey = await spawnValkey(cluster.directory);
    for (const { port } of [valkey, gateway]) {
      using wire = new Wire(port);
      await wire.call('hello', '3');
      for (const { script, reply } of Object.values(RECORDED_SCRIPTS).flat()) {
        await wire.call('del', 'key');
        expect(await wire.call('eval', script, '1', 'key', 'argument'), script).to.equal(reply);
      }
    }
  });
});
