import { expect } from 'chai';
import { sleep } from '../../lib/env/time/clock.ts';
import { promote, stateOf, threeNodes, untilEqual } from '../cluster/promotion/three-nodes.ts';

describe('a former primary whose start is slow', () => {
  it('follows the new primary, even if it learns of that primary before it has a role', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(3);
    await untilEqual(cluster, a, b, c);
    a.kill();
    await promote(cluster, b);
    let stateBeforeRole;
    a.beforeRole = async () => {
      await sleep(cluster.clock, 5_000);
      stateBeforeRole = stateOf(a);
    };
    await a.start();
    expect(stateBeforeRole).to.equal('fenced');
    await cluster.clock.advance(10_000);
    expect(stateOf(a)).to.equal('following');
    await cluster.stopAll();
  });
});
