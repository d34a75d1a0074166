import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';

describe('INFO', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  async function info({ wire }: GatewayRig, ...sections: string[]): Promise<Record<string, number>> {
    const fields = (await wire.call('info', ...sections)).matchAll(/(\w+):(\S+)/g);
    return Object.fromEntries(fields.map(([, name, value]) => [name!, Number(value)]));
  }

  it('has the rates of the last seconds, which fall to zero when the traffic ends', async () => {
    await using rig = await GatewayRig.start(node);
    await rig.wire.pipeline(Array.from({ length: 100 }, () => ['echo', 'x'.repeat(1_024)]));
    const busy = await info(rig, 'stats');
    expect(busy['instantaneous_ops_per_sec']).to.equal(101);
    expect(busy['instantaneous_input_kbps']).to.be.within(100, 105);
    expect(busy['instantaneous_output_kbps']).to.be.within(100, 102);
    for (let second = 0; second < 3; second += 1) rig.clock.advanceSync(1_000);
    const idle = await info(rig, 'stats');
    expect(idle).to.include({ instantaneous_ops_per_sec: 0, instantaneous_output_kbps: 0 });
  });

  it("has the figures of the gateway's process that dashboards show", async () => {
    await using rig = await GatewayRig.start(node);
    await rig.wire.call('watch', 'k');
    const fields = await info(rig);
    expect(fields).to.include({ process_id: process.pid, connected_slaves: 0, watching_clients: 1 });
    expect(fields['used_memory_rss']! / fields['used_memory']!).to.equal(fields['mem_fragmentation_ratio']);
    expect(fields['total_system_memory']).to.be.above(fields['used_memory_rss']!);
    expect(fields['used_cpu_user']).to.be.within(0.01, process.cpuUsage().user / 1e6);
  });
});
