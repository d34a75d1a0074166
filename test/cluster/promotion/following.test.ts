import { expect } from 'chai';
import { rejectionOf } from '../../env/rejection.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import type { DiskCall, DiskFault } from '../../support/memory-disk.ts';
import {
  FaultyFile,
  promote,
  stateOf,
  threeNodes,
  threeNodesWithData,
  untilEqual,
  untilMembers,
  withIsolatedPrimary,
} from './three-nodes.ts';
import { withoutRoutes } from '../../support/without-routes.ts';
import { executeSingle } from '../../support/execute.ts';

const upstreamOf = (machine: Parameters<typeof stateOf>[0]): string | undefined =>
  machine.node.report.status().upstream?.url;

describe('a replica', () => {
  it('that returns wiped replaces its former id, so no node waits for that id', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    const former = b.node.nodeId;
    await b.stop();
    b.mount(undefined);
    await b.start();
    await untilMembers(cluster, 3, a, b, c);
    expect(a.node.report.status().members.map(({ nodeId }) => nodeId))
      .to.include(b.node.nodeId)
      .and.not.include(former);
    await cluster.clock.until(
      executeSingle(a.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 2 }),
    );
    a.crash();
    await cluster.clock.advance(12_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(
      executeSingle(b.node.writes, { kind: 'put', key: 'paid', value: 'again' }, {}, { ack: 1 }),
    );
    await cluster.stopAll();
  });

  it('that was wiped and follows a former primary becomes a member again', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await b.stop();
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    b.mount(undefined);
    await b.start();
    await cluster.clock.untilTrue(() => b.node.report.health().ok && upstreamOf(b) === c.url);
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.until(
      executeSingle(c.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 2 }),
    );
    await cluster.stopAll();
  });

  it('that was wiped and promoted at once also replaces its former id', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await b.stop();
    b.mount(undefined);
    await b.start();
    await cluster.clock.untilTrue(
      () => b.node.report.health().ok && b.node.report.status().members.length === 4,
    );
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.until(
      executeSingle(b.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 2 }),
    );
    await cluster.stopAll();
  });

  it('removes no member because of a primary that returns wiped, and takes over without force', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    // Their tables have all of it: its snapshot has as much as they do.
    await cluster.clock.advance(5_000);
    await a.stop();
    a.mount(undefined);
    // It has its snapshot, and no list of members for as long as it waits for the stream behind it. Meanwhile
    // the others follow it.
    cluster.network.faultOf = ({ from, target }) =>
      from === a.url && target.startsWith('/wal') ? { delayMs: 4_000 } : undefined;
    await a.start({ peers: [b.url, c.url] });
    await cluster.clock.advance(15_000);
    cluster.network.faultOf = () => undefined;
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, a, b, c);
    await cluster.stopAll();
  });

  it('that was wiped does not count beside only one other node, because its old disk may return', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await primary.fill(10);
    await untilEqual(cluster, primary, replica);
    await replica.stop();
    replica.mount(undefined);
    await replica.start();
    await cluster.clock.advance(5_000);
    const write = executeSingle(
      primary.node.writes,
      { kind: 'put', key: 'paid', value: 'yes' },
      {},
      { ack: 1, timeoutMs: 1_000 },
    );
    expect(await rejectionOf(cluster.clock.until(write))).to.include({ code: 'ack-timeout' });
    await cluster.clock.until(primary.node.admin.forget('replica'));
    await cluster.clock.until(
      executeSingle(primary.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
    );
    await cluster.stopAll();
  });

  it('whose old disk returns replaces the wiped node only with all that it confirmed, even after a restart of the primary', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await b.stop();
    const disk = b.image();
    b.mount(undefined);
    await b.start();
    await untilMembers(cluster, 3, a, b, c);
    const emptied = b.node.nodeId;
    await c.stop();
    await cluster.clock.until(
      executeSingle(a.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
    );
    await b.stop();
    await a.stop();
    await a.start();
    const file = new FaultyFile();
    b.mount(disk, file.disk);
    cluster.network.partition(a.url, b.url);
    await b.start();
    file.failing = '/wal/';
    cluster.network.heal();
    await c.start();
    await cluster.clock.advance(5_000);
    const ids = (): string[] => a.node.report.status().members.map(({ nodeId }) => nodeId);
    expect(ids()).to.include(emptied);
    file.failing = undefined;
    await cluster.clock.untilTrue(() => !ids().includes(emptied));
    expect(b.get('paid')).to.equal('yes');
    await cluster.stopAll();
  });

  it('that follows the primary leaves one that has become a replica', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    // Nobody can tell c: it gets the new epoch through its old upstream.
    cluster.network.partition(b.url, c.url);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await untilEqual(cluster, a, b, c);
    expect(upstreamOf(c)).to.equal(a.url);
    await cluster.clock.advance(15_000);
    expect(upstreamOf(c), 'the primary can not be reached').to.equal(a.url);
    cluster.network.heal();
    await cluster.clock.untilTrue(() => upstreamOf(c) === b.url);
    // It knows it after a restart too.
    await c.stop();
    cluster.network.partition(a.url, c.url);
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'switchover' });
    await c.start();
    await untilEqual(cluster, a, b, c);
    expect(upstreamOf(c)).to.equal(b.url);
    cluster.network.heal();
    await cluster.clock.untilTrue(() => upstreamOf(c) === a.url);
    await cluster.stopAll();
  });

  it('that was given another replica to follow stays with it while the primary changes', async () => {
    const { cluster, a, b, c } = await threeNodes();
    const d = cluster.machine('d', { follow: b.url });
    await d.start();
    await a.fill(10);
    await untilEqual(cluster, a, b, c, d);
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.until(c.put('after', 'y'));
    await cluster.clock.advance(30_000);
    await untilEqual(cluster, a, b, c, d);
    expect(upstreamOf(d)).to.equal(b.url);
    await d.stop();
    await d.start();
    await cluster.clock.advance(30_000);
    expect(upstreamOf(d)).to.equal(b.url);
    // That also holds after its upstream has been the primary.
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(2_000);
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(30_000);
    await untilEqual(cluster, a, b, c, d);
    expect(upstreamOf(d)).to.equal(b.url);
    await cluster.stopAll();
  });

  it('knows its new upstream after a restart, also where that could not be written down at once', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    c.disk.setCapacity(0);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(5_000);
    c.disk.setCapacity(1 << 30);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.untilTrue(() => upstreamOf(c) === b.url);
    c.crash();
    cluster.network.partition(a.url, c.url);
    await c.start();
    expect(upstreamOf(c)).to.equal(b.url);
    await cluster.stopAll();
  });

  it('that is a member follows the primary, also where another replica was given to it', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await c.stop();
    await c.start({ follow: b.url });
    await cluster.clock.untilTrue(() => upstreamOf(c) === a.url);
    await cluster.clock.until(
      executeSingle(a.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 2 }),
    );
    await cluster.stopAll();
  });

  it('that is configured to follow another replica becomes no member if that replica is briefly the primary', async () => {
    const { cluster, a, b, c } = await threeNodes();
    const d = cluster.machine('d', { follow: b.url });
    await d.start();
    await a.fill(10);
    await untilEqual(cluster, a, b, c, d);
    // Whatever tells d what its upstream is, comes when that is no longer true.
    cluster.network.latencyMs = (_from, to) => (to === d.url ? 100 : 0);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.untilTrue(
      () =>
        c.node.report.status().upstream?.url === b.url && c.node.report.status().upstream?.connected === true,
    );
    expect(d.node.report.status().members.map(({ name }) => name)).not.to.include('d');
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(30_000);
    expect(upstreamOf(d)).to.equal(b.url);
    expect(c.node.report.status().members.map(({ name }) => name)).to.have.members(['a', 'b', 'c']);
    expect(
      await cluster.clock.until(
        executeSingle(
          c.node.writes,
          { kind: 'put', key: 'all', value: 'v' },
          {},
          { ack: 'all', timeoutMs: 5_000 },
        ),
      ),
    ).to.include({ ack: 2 });
    await cluster.stopAll();
  });

  it('leaves a configured upstream that has no upstream itself, and never takes it for the primary', async () => {
    const { cluster, a, b, c } = await threeNodes();
    const d = cluster.machine('d', { follow: b.url });
    await d.start();
    await a.fill(10);
    await untilEqual(cluster, a, b, c, d);
    await d.stop();
    // b has promised itself to c, which is gone: it waits for c.
    for (const each of [b, c]) cluster.network.partition(a.url, each.url);
    await cluster.clock.advance(15_000);
    let isAsked = false;
    cluster.network.faultOf = ({ target, to }) => {
      if (target !== '/peer/promise' || to !== b.url) return undefined;
      isAsked = true;
      return { loseAnswer: true };
    };
    promote(cluster, c, { force: true, acceptLoss: 'unknown' }).catch(() => {});
    await cluster.clock.untilTrue(() => isAsked && stateOf(b) === 'promised');
    c.crash();
    cluster.network.heal();
    await d.start();
    await cluster.clock.until(a.put('after', 'y'));
    await cluster.clock.untilTrue(() => d.get('after') === 'y');
    expect(upstreamOf(d)).to.equal(a.url);
    expect(stateOf(b)).to.equal('promised');
    const told = JSON.parse(
      d.disk
        .contents('/data/node')
        .get('promises.json')!
        .toString('utf8')
        .replace(/crc32:.*\n$/, ''),
    ) as { heard: { primaryNodeId: string } };
    expect(told.heard.primaryNodeId).to.equal(a.node.nodeId);
    await cluster.stopAll();
  });

  it('that fetches a snapshot of a node that is gone takes that of the next primary', async () => {
    const { cluster, a, b, c } = await withIsolatedPrimary();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(b.put('after', 'y'));
    await untilEqual(cluster, b, c);
    withoutRoutes(cluster, b, '/peer/rows');
    cluster.network.faultOf = ({ from, to, target }) =>
      from === a.url && to === b.url && target.startsWith('/snapshot')
        ? { responseBody: { stallAfterBytes: 10 } }
        : undefined;
    cluster.network.heal();
    await cluster.clock.untilTrue(() => stateOf(a) === 'bootstrapping');
    await cluster.clock.advance(2_000);
    b.crash();
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, a, c);
    expect(upstreamOf(a)).to.equal(c.url);
    expect(a.get('after')).to.equal('y');
    await cluster.stopAll();
  });

  it('that was told to follow the primary knows so from its bootstrap on, however long that takes', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    const fresh = cluster.machine('fresh', { follow: a.url });
    let isHeld = true;
    cluster.network.faultOf = ({ from, target }) =>
      from === fresh.url && target.startsWith('/snapshot') && isHeld
        ? { responseBody: { stallAfterBytes: 10 } }
        : undefined;
    await fresh.start();
    await cluster.clock.advance(3_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(3_000);
    isHeld = false;
    await cluster.clock.untilTrue(() => upstreamOf(fresh) === b.url);
    await untilEqual(cluster, a, b, c, fresh);
    await cluster.stopAll();
  });

  for (const file of ['promises.json', 'members.json']) {
    it(`stops if any sync of ${file} fails, because its disk has failed`, async () => {
      const cluster = new MemoryCluster();
      let isFailing = false;
      const intercept = ({ name, path }: DiskCall): DiskFault | undefined =>
        isFailing && name === 'sync' && path.includes(file) ? { kind: 'error', code: 'EIO' } : undefined;
      const a = cluster.machine('a');
      await a.start();
      const b = cluster.machine('b', { follow: a.url }, { intercept });
      await b.start();
      await a.fill(10);
      await untilEqual(cluster, a, b);
      isFailing = true;
      // The list of members changes, and then the primary, which says where it is.
      const c = cluster.machine('c', { follow: a.url });
      await c.start();
      await cluster.clock.advance(3_000);
      expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
      await cluster.clock.advance(3_000);
      expect(stateOf(b), b.node.report.health().reason).to.equal('failed');
      await cluster.stopAll();
    });
  }

  it('that restarts can follow and be promoted while the full disk of the primary cannot save the member list', async () => {
    const cluster = new MemoryCluster();
    const file = new FaultyFile();
    const a = cluster.machine('a', {}, file.disk);
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    const c = cluster.machine('c', { follow: a.url });
    await c.start();
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.advance(3_000);
    c.crash();
    await cluster.clock.advance(15_000);
    file.failing = 'members';
    expect(await cluster.clock.until(rejectionOf(a.node.admin.forget('c')))).to.have.property(
      'name',
      'DiskFullError',
    );
    await b.stop();
    await b.start();
    await cluster.clock.advance(3_000);
    expect(b.node.report.status().upstream).to.include({ connected: true, lastError: null });
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.stopAll();
  });

  it('that is new reports why it cannot follow a primary whose full disk cannot save the member list', async () => {
    const cluster = new MemoryCluster();
    const file = new FaultyFile();
    const a = cluster.machine('a', {}, file.disk);
    await a.start();
    file.failing = 'members';
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.advance(10_000);
    expect(b.node.report.status().upstream?.lastError).to.contain(
      'the primary has no disk space to save this replica',
    );
    file.failing = undefined;
    await untilMembers(cluster, 2, a, b);
    await cluster.stopAll();
  });

  it('keeps running if it cannot remove a fulfilled vote', async () => {
    const cluster = new MemoryCluster();
    let isFailing = false;
    const intercept = (call: DiskCall): DiskFault | undefined =>
      isFailing && call.path.includes('promises') && call.name === 'open'
        ? { kind: 'error', code: 'EMFILE' }
        : undefined;
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    const c = cluster.machine('c', { follow: a.url }, { intercept });
    await Promise.all([b.start(), c.start()]);
    await untilMembers(cluster, 3, a, b, c);
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.advance(3_000);
    a.crash();
    await cluster.clock.advance(5_000);
    cluster.network.faultOf = ({ from, target }) => {
      if (from === c.url && target.startsWith('/wal')) isFailing = true;
      return undefined;
    };
    expect((await promote(cluster, b)).type).to.equal('promoted');
    await cluster.clock.advance(5_000);
    expect(isFailing).to.equal(true);
    expect(stateOf(c), c.node.report.health().reason).to.equal('following');
    isFailing = false;
    await cluster.stopAll();
  });
});
