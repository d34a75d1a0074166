import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { TestCluster, eventually } from '../support/cluster.ts';
import { spawnGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';

describe('a tracking client in a failover', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    it(`has dropped its copy before the successor writes, when the primary gets ${signal}`, async () => {
      const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
      await using one = await spawnGateway([primary, replica]);
      await using two = await spawnGateway([replica, primary]);
      using reader = new Wire(one.port);
      using writer = new Wire(two.port);
      await eventually(async () => (await replica.status()).failover!.isPossible);
      await reader.pipeline([
        ['hello', '3'],
        ['client', 'tracking', 'on'],
      ]);
      await eventually(async () => {
        await reader.call('get', 'key');
        await sleep(700);
        if ((await reader.call('client', 'getredir')) === ':0') return true;
        await reader.take(1);
        return false;
      });
      primary.signal(signal);
      expect(await writer.call('set', 'key', 'new')).to.equal('+OK');
      await sleep(200);
      expect(await reader.call('client', 'getredir')).to.equal('>2 $10 invalidate *1 $3 key');
    });
  }
});
