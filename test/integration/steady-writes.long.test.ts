/** Three real nodes at `ack=step`, and one client that never retries. None of its writes may fail. */
import { expect } from 'chai';

import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';

describe('a write at ack=step', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let third: NodeProcess;
  let count = 0;

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
    third = await cluster.start('third', { 'ack-default': 'step', follow: primary.url });
    await cluster.inStep();
  });
  after(() => cluster.dispose());

  const disturbances: Readonly<Record<string, () => Promise<void>>> = {
    'a replica is killed': async () => {
      await third.kill();
      await third.restart();
    },
    'a replica freezes': async () => {
      third.signal('SIGSTOP');
      await pause(1_000);
      third.signal('SIGCONT');
    },
    'a replica restarts': async () => {
      await third.stop();
      await third.restart();
    },
    'the primary hands over and takes over again': async () => {
      for (const target of [replica, primary]) {
        // On a busy machine, the target can take a slow primary for unreachable, and refuse.
        await eventually(() => target.promote());
        await cluster.inStep();
      }
    },
  };

  for (const [title, disturb] of Object.entries(disturbances)) {
    it(`succeeds while ${title}`, async () => {
      let isOver = false;
      const write = async (): Promise<void> => {
        while (!isOver) {
          count += 1;
          await primary.set('count', String(count));
        }
      };
      const recovered = disturb().then(() => cluster.inStep());
      await Promise.all([write(), recovered.finally(() => (isOver = true))]);
      await third.caughtUpWith(primary);
      expect(await third.get('count')).to.equal(String(count));
    });
  }
});
