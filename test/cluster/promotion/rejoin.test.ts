import { expect } from 'chai';
import { WRITE_LEVEL_HEADERS } from '../../../lib/cluster/membership/stated-level.ts';
import { TABLE_FORMAT_HEADERS } from '../../../lib/storage/snapshot/snapshot-headers.ts';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { SalvageReader } from '../../../lib/cluster/salvage/salvage-reader.ts';
import { readSalvage } from '../../faults/scenarios/journal.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import {
  FaultyFile,
  promote,
  promoteAtAckOne,
  stateOf,
  threeNodes,
  threeNodesWithData,
  untilEqual,
} from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

describe('a node that rejoins', () => {
  for (const ignoresMin of [false, true]) {
    const title = ignoresMin
      ? 'asks again where its snapshot is from before the fork, until a newer one comes'
      : 'takes no snapshot from before the fork, though one is at hand';
    it(title, async () => {
      const { cluster, a, b, c } = await threeNodesWithData();
      await cluster.clock.advance(2_000);
      // The file that b makes now is what it hands out for the next five seconds.
      const asNode = {
        method: 'HEAD',
        target: '/snapshot',
        headers: { ...WRITE_LEVEL_HEADERS, ...TABLE_FORMAT_HEADERS, prefer: 'undigested' },
      } as const;
      const cached = await cluster.clock.until(b.node.peers.serveSnapshot(asNode));
      await a.fill(10, 'shared');
      await untilEqual(cluster, a, b, c);
      await overtake({ cluster, a, b, c });
      const handedOut: (string | undefined)[] = [];
      cluster.network.unlisten(b.url);
      cluster.network.listen(b.url, async (request) => {
        if (request.target === '/peer/rows') throw new ShiplogError('no-such-route', request.target);
        if (!request.target.startsWith('/snapshot')) return await handlerOf(b.node)(request);
        // A proxy may drop the query.
        const answer = await handlerOf(b.node)(ignoresMin ? { ...request, target: '/snapshot' } : request);
        handedOut.push(answer.headers['shiplog-position']);
        return answer;
      });
      await a.start();
      await cluster.clock.untilTrue(() => stateOf(a) !== 'bootstrapping' && handedOut.length > 0);
      expect(handedOut.includes(cached.headers['shiplog-position'])).to.equal(ignoresMin);
      expect(stateOf(a)).to.equal('following');
      await untilEqual(cluster, a, b, c);
      expect(a.get('alone')).to.equal(undefined);
      expect(a.node.report.status().salvage).to.have.lengthOf(1);
      await cluster.stopAll();
    });
  }

  for (const [what, isHandover] of [
    ['takes a handover back', true],
    ['settles a promise', false],
  ] as const) {
    it(`sets aside by itself what only it had written, also where it had opened another epoch since, which ${what}`, async () => {
      const { cluster, a, b, c } = await threeNodes();
      const { network } = cluster;
      await a.fill(10);
      await untilEqual(cluster, a, b, c);
      await cluster.clock.advance(3_000);
      if (!isHandover) {
        network.partition(a.url, b.url);
        network.partition(a.url, c.url);
        await cluster.clock.advance(15_000);
        network.faultOf = ({ to, target }) =>
          to === c.url && target === '/peer/promise' ? { loseAnswer: true } : undefined;
        promote(cluster, b).catch(() => {});
        await cluster.clock.untilTrue(() => stateOf(c) === 'promised');
        b.crash();
        network.faultOf = () => undefined;
        network.heal();
        await cluster.clock.advance(2_000);
        await a.node.admin.forget('b');
      }
      // What it logs from here on reaches nobody.
      const cutOff = (): void => {
        network.faultOf = ({ target }) => (target.startsWith('/wal') ? { refuse: true } : undefined);
        network.cut(({ target }) => target.startsWith('/wal'));
      };
      if (isHandover) {
        network.unlisten(a.url);
        network.listen(a.url, (request) => {
          if (request.target === '/peer/handover') cutOff();
          return handlerOf(a.node)(request);
        });
        await cluster.clock.advance(5_000);
        expect(await promote(cluster, b)).to.include({ type: 'refused' });
      } else {
        cutOff();
        await cluster.clock.until(a.put('alone', 'only here'));
        expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'failover' });
      }
      await cluster.clock.untilTrue(() => stateOf(a) === 'primary');
      a.crash();
      network.faultOf = () => undefined;
      if (!b.isRunning) await b.start();
      await cluster.clock.advance(15_000);
      expect(await promoteAtAckOne(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
      await a.start();
      await cluster.clock.advance(30_000);
      expect(stateOf(a)).to.equal('following');
      await untilEqual(cluster, a, b, c);
      expect(await readSalvage(a)).to.have.lengthOf(1);
      // After the handover, the tail holds only the records of epochs, which need no operator.
      expect(a.node.report.status().salvage).to.have.lengthOf(isHandover ? 0 : 1);
      await cluster.stopAll();
    });
  }

  it('stays fenced on a full disk, and saves the fence for a restart once there is space', async () => {
    const file = new FaultyFile();
    const { cluster, a, b, c } = await threeNodesWithData({}, file.disk);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    await cluster.clock.advance(12_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    file.failing = 'node.json';
    cluster.network.heal();
    await cluster.clock.advance(5_000);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    expect(stateOf(a)).to.equal('fenced');
    file.failing = undefined;
    await cluster.clock.advance(3_000);
    a.kill();
    await a.start();
    expect(stateOf(a)).to.equal('fenced');
    cluster.network.heal();
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    await untilEqual(cluster, a, b, c);
    await cluster.stopAll();
  });

  for (const isFound of [true, false]) {
    it(`takes from its table what it sets aside where the end of its log is damaged${isFound ? ', and that is known' : ''}`, async () => {
      const { cluster, a, b, c } = await threeNodesWithData({ scrubIntervalMs: isFound ? 30_000 : 0 });
      cluster.network.partition(a.url, b.url);
      cluster.network.partition(a.url, c.url);
      await a.fill(3, 'alone');
      // Behind what is left in memory.
      await cluster.clock.advance(12_000);
      const file = await a.disk.open('/data/node/gen-000001/wal/00000000000000000001.wal', { mode: 'write' });
      await file.writeAt(700, [Buffer.from('damage')]);
      await file.close();
      await cluster.clock.advance(40_000);
      expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
      cluster.network.heal();
      await untilEqual(cluster, a, b, c);
      expect(a.node.report.status().salvage).to.have.lengthOf(1);
      await cluster.stopAll();
    });
  }

  it('salvages all writes that only it has, even after a long absence without finding the new primary', async () => {
    const { cluster, a, b, c } = await threeNodes({
      retention: { bytesMin: 10_000, msMin: 0, bytesMax: 1 << 30, msMax: 60_000 },
    });
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    await a.fill(500, 'alone', 100);
    expect(
      await cluster.clock.until(executeSingle(a.node.writes, { kind: 'delete', key: 'key0' }, {})),
    ).to.include({
      outcome: 'written',
    });
    await a.fill(500, 'more', 100);
    a.crash();
    cluster.network.heal();
    await cluster.clock.advance(12_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, b, c);
    await cluster.clock.advance(60_000);
    await b.stop();
    await a.start();
    await cluster.clock.advance(120_000);
    expect(stateOf(a)).to.equal('fenced');
    await b.start();
    await untilEqual(cluster, a, b, c);
    const [name] = a.node.report.status().salvage;
    const reader = await SalvageReader.open(a.disk, `/data/node/salvage/${name}`);
    expect(reader.header.isComplete).to.equal(true);
    await cluster.stopAll();
  });

  it('learns of the new primary although each of the two has removed the other', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    b.crash();
    c.crash();
    await cluster.clock.advance(12_000);
    for (const away of ['b', 'c']) await cluster.clock.until(a.node.admin.forget(away));
    await cluster.clock.until(a.put('alone', 'only here'));
    a.crash();
    await b.start();
    await c.start();
    await cluster.clock.advance(2_000);
    expect(await promoteAtAckOne(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(b.node.admin.forget('a'));
    await cluster.clock.until(b.put('new', 'value'));
    await a.start();
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    await untilEqual(cluster, a, b, c);
    expect(a.get('alone')).to.equal(undefined);
    expect(a.node.report.status().salvage).to.have.lengthOf(1);
    expect(b.node.report.status().members.map(({ name }) => name)).to.have.members(['a', 'b', 'c']);
    await cluster.stopAll();
  });

  it('finds the new primary at an address that only its configuration names', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    a.crash();
    await cluster.clock.advance(2_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await b.stop();
    await c.stop();
    for (const { disk } of [a, b]) await disk.remove('/data/node/members.json');
    await b.start();
    await a.start({ peers: [b.url] });
    expect(stateOf(a), 'it asks before it takes a write').not.to.equal('primary');
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    await untilEqual(cluster, a, b);
    await cluster.stopAll();
  });

  it('says why it gets no snapshot, and not only why it needs one', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await overtake({ cluster, a, b, c });
    cluster.network.unlisten(b.url);
    cluster.network.listen(b.url, async (request) => {
      if (request.target === '/peer/rows') throw new ShiplogError('no-such-route', request.target);
      if (request.target.startsWith('/snapshot')) {
        throw new ShiplogError('disk-full', 'no room for a snapshot');
      }
      return await handlerOf(b.node)(request);
    });
    await a.start();
    await cluster.clock.untilTrue(() => stateOf(a) === 'bootstrapping');
    await cluster.clock.advance(60_000);
    expect(a.node.report.status().upstream?.lastError).to.contain('no room for a snapshot');
    expect(a.node.report.readiness().reason).to.contain('no room for a snapshot');
    await cluster.stopAll();
  });

  it('stops following the upstream that it had', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(2_000);
    cluster.network.partition(c.url, a.url);
    cluster.network.partition(c.url, b.url);
    await a.fill(5, 'without-c');
    await untilEqual(cluster, a, b);
    // a ends its epoch for b, and gets nothing of the new one.
    cluster.network.faultOf = ({ from, target }) =>
      from === a.url && target.startsWith('/wal') ? { loseAnswer: true } : undefined;
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    expect(a.node.report.status().upstream).to.include({ url: b.url, connected: false });
    expect(await promote(cluster, c, { force: true, acceptLoss: 'unknown' })).to.include({
      type: 'promoted',
      kind: 'forced',
    });
    b.crash();
    cluster.network.heal();
    let asked = 0;
    cluster.network.faultOf = ({ from, to, target }) => {
      if (
        from === a.url &&
        to === b.url &&
        target.startsWith('/wal') &&
        stateOf(a) === 'following' &&
        a.node.report.status().upstream?.url === c.url
      ) {
        asked += 1;
      }
      return undefined;
    };
    await untilEqual(cluster, a, c);
    await cluster.clock.advance(10_000);
    expect(a.node.report.status().upstream).to.include({ url: c.url, connected: true });
    expect(asked, 'streams from b').to.equal(0);
    await cluster.stopAll();
  });

  it('restarts its bootstrap if the upstream does not continue its own snapshot', async () => {
    const { cluster, a } = await threeNodesWithData();
    const fresh = cluster.machine('fresh', { follow: a.url });
    let refusals = 0;
    cluster.network.unlisten(a.url);
    cluster.network.listen(a.url, (request) => {
      // As when the upstream has changed its history between the two.
      if (request.target.includes('advertise=http%3A%2F%2Ffresh') && refusals === 0) {
        refusals += 1;
        throw new ShiplogError('history-diverged', 'the histories diverge after LSN 0');
      }
      return handlerOf(a.node)(request);
    });
    // Slow enough for the stream to be refused before the file is whole.
    cluster.network.faultOf = ({ from, target }) =>
      from === fresh.url && target === '/snapshot' && refusals === 0
        ? { responseBody: { stallAfterBytes: 10 } }
        : undefined;
    await fresh.start();
    await cluster.clock.untilTrue(() => stateOf(fresh) !== 'bootstrapping');
    expect(refusals).to.equal(1);
    await untilEqual(cluster, a, fresh);
    await cluster.stopAll();
  });

  it('with another checksum than the primary replaces its data, and keeps what it had', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await primary.fill(10);
    await untilEqual(cluster, primary, replica);
    await replica.stop();
    await primary.stop();
    // A twin of the primary goes on from the same point with other operations: no history shows that.
    const clone = cluster.machine('twin');
    const copied = primary.disk;
    primary.disk = copied.crash({ survives: 'everything' });
    clone.disk = copied.crash({ survives: 'everything' });
    clone.stores.copyFrom(primary.stores);
    await primary.start();
    cluster.network.partition(primary.url, clone.url);
    await clone.start();
    await primary.fill(5, 'true');
    await clone.fill(5, 'fake');
    await replica.start();
    await cluster.clock.untilTrue(() => replica.get('true4') !== undefined);
    await replica.stop();
    await primary.stop();
    await replica.start({ follow: clone.url });
    await cluster.clock.untilTrue(() => stateOf(replica) === 'diverged');
    // It waits for somebody to look at it, also after a restart.
    await replica.stop();
    await replica.start({ follow: clone.url });
    await cluster.clock.advance(10_000);
    expect(stateOf(replica)).to.equal('diverged');
    const generation = replica.disk.directories('/data/node').find((path) => /gen-\d{6}$/.test(path));
    await cluster.clock.until(replica.node.admin.rejoin());
    await cluster.clock.advance(10_000);
    await untilEqual(cluster, clone, replica);
    expect(replica.get('fake4')).to.be.a('string');
    expect(replica.get('true4')).to.equal(undefined);
    expect(replica.disk.directories('/data/node')).to.include(generation);
    expect(replica.node.report.status().fence).to.equal(null);
    await cluster.stopAll();
  });

  it('uses the permission of an operator only once', async () => {
    const { cluster, a, b, c } = await threeNodes();
    /** Promotes `target` by force, while `replica` alone holds what the primary wrote last. */
    const leaveBehind = async (
      primary: Machine,
      target: Machine,
      replica: Machine,
      key: string,
    ): Promise<void> => {
      await untilEqual(cluster, primary, target, replica);
      cluster.network.partition(primary.url, target.url);
      cluster.network.partition(target.url, replica.url);
      await cluster.clock.until(primary.put(key, 'x'));
      await cluster.clock.untilTrue(() => replica.get(key) !== undefined);
      await cluster.clock.advance(15_000);
      primary.crash();
      expect(await promote(cluster, target, { force: true, acceptLoss: 'unknown' })).to.include({
        type: 'promoted',
        kind: 'forced',
      });
      cluster.network.heal();
      await primary.start();
      await cluster.clock.untilTrue(() => stateOf(primary) === 'following');
      await cluster.clock.untilTrue(
        () => replica.node.report.status().fence !== null || replica.get(key) === undefined,
      );
    };
    await a.fill(5);
    await leaveBehind(a, b, c, 'first');
    expect(stateOf(c)).to.equal('diverged');
    await cluster.clock.until(c.node.admin.rejoin());
    await untilEqual(cluster, a, b, c);
    await leaveBehind(b, a, c, 'second');
    expect(stateOf(c)).to.equal('diverged');
    await cluster.stopAll();
  });
});

/** `a` dies with a write that nobody else has, and `b` takes its place. */
async function overtake({ cluster, a, b, c }: Awaited<ReturnType<typeof threeNodes>>): Promise<void> {
  cluster.network.partition(a.url, b.url);
  cluster.network.partition(a.url, c.url);
  await cluster.clock.until(a.put('alone', 'only here'));
  a.crash();
  cluster.network.heal();
  expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
}
