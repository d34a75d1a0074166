import { expect } from 'chai';
import { sleep } from '../../../lib/env/time/clock.ts';
import { engineOf } from '../../services/past/undo-pair.ts';
import { executeSingle } from '../../support/execute.ts';
import { handlerOf } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';

describe('cluster time after the nodes have restarted in turn', () => {
  it("does not fall behind on the primary because the replica's reply is late", async () => {
    let lateMs = 0;
    const cluster: ArbitratedCluster = new ArbitratedCluster(1, (node) => async (request) => {
      const isLate = lateMs > 0 && node === b.node && request.target === '/peer/state';
      const response = await handlerOf(node)(request);
      if (isLate) await sleep(cluster.clock, lateMs);
      return response;
    });
    const a = cluster.member('a');
    const b = cluster.member('b', { follow: a.url });
    for (const machine of [a, b]) await machine.start();
    await cluster.untilHealed(a, b);
    const put = { kind: 'put', key: 'k', value: 'v', expiresAtMs: 4e12 } as const;
    await cluster.clock.until(executeSingle(a.node.writes, put, {}));
    b.kill();
    await b.start();
    await cluster.untilHealed(a, b);

    lateMs = 200;
    a.kill();
    await a.start();
    await cluster.untilWritesAreBack(a);
    expect(cluster.clock.wallMs() - engineOf(a).table.nowMs()).to.be.within(0, 1);
    expect(engineOf(b).table.nowMs()).to.be.at.most(engineOf(a).table.nowMs());
    await cluster.stopAll();
  });
});
