import { expect } from 'chai';
import { memberRows } from '../../lib/console/members.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

describe("the console's table of nodes", () => {
  it('shows a read replica on its own page, and on that of its upstream', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    const far = cluster.machine('far', { follow: primary.url, readReplica: true });
    await far.start();
    await cluster.clock.advance(3_000);
    const rolesAt = ({ node }: Machine): readonly string[] =>
      memberRows(node.report.status()).map(({ name, role }) => `${name}: ${role}`);
    expect(rolesAt(primary)).to.have.members(['primary: primary', 'replica: replica', 'far: read replica']);
    expect(rolesAt(far)).to.include('far: read replica');
    await cluster.stopAll();
  });
});
