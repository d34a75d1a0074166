import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { LeaseGranter } from '../../lib/cluster/read-leases/lease-granter.ts';
import { ArbitratedCluster } from './auto-failover/arbitrated-cluster.ts';
import { stateOf } from './promotion/three-nodes.ts';

describe('a broken rule of failover', () => {
  afterEach(() => restore());

  it('ends the node, also where errors count as a broken connection', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    stub(LeaseGranter.prototype, 'holdersLsn').get(() => 0);
    await cluster.until(() => stateOf(a) === 'failed');
    expect((await a.node.failed).message).to.include('acknowledges only what every holder has');
  });
});
