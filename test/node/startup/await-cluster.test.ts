import { expect } from 'chai';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { rejectionOf } from '../../env/rejection.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';

const SHARED = { firstPrimary: 'http://a', peers: ['http://a', 'http://b', 'http://c'] };

describe('nodes that share the option firstPrimary', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;

  beforeEach(() => {
    cluster = new ArbitratedCluster();
    a = cluster.member('a', SHARED);
    b = cluster.member('b', SHARED);
    c = cluster.member('c', SHARED);
  });

  afterEach(() => cluster.stopAll());

  async function startTogether(...machines: Machine[]): Promise<void> {
    await cluster.clock.until(Promise.all(machines.map((machine) => machine.starting())));
  }

  async function startWithData(): Promise<void> {
    await startTogether(a, b, c);
    await cluster.untilHealed(a, b, c);
    await cluster.expectWritten(a, 'kept');
  }

  function loseDisk(machine: Machine): void {
    machine.kill();
    machine.mount(undefined);
  }

  it('found one cluster on that node, once the last of them has started', async () => {
    const reasons: unknown[] = [];
    a.logger = { ...SILENT_LOGGER, warn: (_message, fields) => reasons.push(fields?.['reason']) };
    const early = [a.starting(), b.starting()];
    await cluster.expectPrimariesToStay();
    expect(reasons.at(-1)).to.contain("http://c can't be asked");
    expect(reasons.length, 'a reason is logged once').to.be.at.most(2);

    await cluster.clock.until(Promise.all([...early, c.starting()]));
    await cluster.untilHealed(a, b, c);
    expect(cluster.primaries).to.deep.equal(['a']);
  });

  it('found a cluster of one at once', async () => {
    await a.start({ peers: [a.url] });
    await cluster.untilWritesAreBack(a);
  });

  it('keep their cluster when all of them restart', async () => {
    await startWithData();
    await cluster.stopAll();
    await startTogether(c, b, a);
    await cluster.untilHealed(a, b, c);
    expect([a, b, c].map((machine) => machine.get('kept'))).to.deep.equal(['kept', 'kept', 'kept']);
  });

  it('let the first primary join its successor after it has lost its disk', async () => {
    await startWithData();
    loseDisk(a);
    await a.start();
    await cluster.untilHealed(a, b, c);
    expect([a.node.role, a.get('kept')]).to.deep.equal(['replica', 'kept']);
  });

  it('make a new node a holder while the primary is neither the first one nor among its peers', async () => {
    await startWithData();
    a.kill();
    await cluster.untilWritesAreBack(b, c);
    await a.start();
    await cluster.untilHealed(a, b, c);
    const d = cluster.member('d', { firstPrimary: a.url, peers: [a.url] });
    await d.start();
    await cluster.untilHealed(a, b, c, d);
    expect(d.get('kept')).to.equal('kept');
  });

  it('found no second cluster if the first primary and the arbiter have both lost their data', async () => {
    await startWithData();
    loseDisk(a);
    cluster.arbiter.stored = null;
    const waiting = rejectionOf(a.starting());
    await cluster.expectPrimariesToStay();
    expect(a.node.clusterId).to.equal(null);

    await a.stop();
    expect(await cluster.clock.until(waiting)).to.include({ code: 'stopping' });
  });

  it('found no second cluster while the arbiter remembers one whose disks are all gone', async () => {
    await startWithData();
    for (const machine of [a, b, c]) loseDisk(machine);
    const others = Promise.allSettled([b.starting(), c.starting()]);
    expect(await rejectionOf(a.start()))
      .to.have.property('message')
      .that.contains('delete the record');

    await cluster.stopAll();
    await cluster.clock.until(others);
  });
});
