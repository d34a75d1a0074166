import { expect } from 'chai';
import { ArbitratedCluster } from './arbitrated-cluster.ts';

describe('a takeover', () => {
  for (const count of [2, 3] as const) {
    describe(`among ${count} nodes`, () => {
      it('brings writes back within 2 s if the port of the dead primary refuses', async () => {
        const { cluster, a, b, c } = await ArbitratedCluster.of(count);
        const rest = [b, c].slice(0, count - 1);
        await cluster.expectWritten(a, 'before');
        a.kill();
        expect(await cluster.untilWritesAreBack(...rest)).to.be.within(1_000, 2_000);
        expect(cluster.primaries).to.have.length(1);
        for (const machine of rest) expect(machine.get('before')).to.equal('before');
      });

      it('brings writes back within 3 s if the primary falls silent, and heals when it returns', async () => {
        const { cluster, a, b, c } = await ArbitratedCluster.of(count);
        const rest = [b, c].slice(0, count - 1);
        await cluster.expectWritten(a, 'before');
        a.losePower();
        expect(await cluster.untilWritesAreBack(...rest)).to.be.within(1_800, 3_000);
        await a.start();
        await cluster.untilHealed(a, ...rest);
        expect([a.get('before'), a.get('after')]).to.deep.equal(['before', 'after']);
        expect(cluster.record.epoch.number).to.equal(2);
      });
    });
  }
});
