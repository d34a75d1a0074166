import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { LogSender } from '../../../lib/cluster/replication/log-sender.ts';
import { UpstreamLink } from '../../../lib/cluster/replication/upstream-link.ts';
import { readDurableJson, writeDurableJson } from '../../../lib/env/disk/durable-file.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { StampedCalls } from '../../faults/simulation/stamped-calls.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';
import { promote, untilEqual } from '../promotion/three-nodes.ts';

const FORCE = { force: true, acceptLoss: 'unknown' } as const;

const statusOf = ({ node }: Machine): NodeStatus => node.report.status();
const memberNamesAt = (machine: Machine): readonly string[] =>
  statusOf(machine)
    .members.map(({ name }) => name)
    .toSorted();

describe('a read replica', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;

  beforeEach(async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
  });
  afterEach(async () => {
    restore();
    await cluster.stopAll();
  });

  async function start(options: Partial<NodeOptions>, name = 'far'): Promise<Machine> {
    const machine = cluster.member(name, options);
    await machine.start();
    await cluster.clock.advance(3_000);
    return machine;
  }

  async function restart(machine: Machine, options: Partial<NodeOptions> = {}): Promise<void> {
    if (machine.isRunning) await machine.stop();
    await machine.start(options);
    await cluster.clock.advance(5_000);
  }

  async function switchOver(target: Machine): Promise<void> {
    expect(await promote(cluster, target)).to.include({ type: 'promoted' });
    await cluster.clock.advance(5_000);
  }

  /** Expects that the node is outside the cluster's decisions, and yet takes writes and serves current reads. */
  async function expectReadReplica(machine: Machine, primary: Machine): Promise<void> {
    const { readReplica, inStep } = statusOf(machine);
    expect({ readReplica, inStep }).to.deep.equal({ readReplica: true, inStep: false });
    expect(memberNamesAt(primary)).to.not.include(machine.name);
    expect(machine.node.report.readiness()).to.include({ ok: true });
    expect(machine.node.routing.writeRoute()).to.deep.equal({ kind: 'forward', primaryUrl: primary.url });
    const price = cluster.clock.monotonicMs();
    await cluster.clock.until(new StampedCalls(primary.node, cluster.clock).set('price', price));
    const answer = await cluster.clock.until(new StampedCalls(machine.node, cluster.clock).get('price'));
    expect(answer.value).to.equal(price);
  }

  async function expectMember(machine: Machine): Promise<void> {
    await cluster.until(() => cluster.isHolder(machine) && statusOf(machine).inStep);
    expect(statusOf(machine).readReplica).to.equal(undefined);
  }

  /** Edits node.json of a stopped node as release 2.0 does, which drops the fields that it does not know. */
  async function runInOldRelease({ disk }: Machine): Promise<Record<string, unknown>> {
    const stored = (await readDurableJson(disk, '/data/node', 'node.json')) as Record<string, unknown>;
    await cluster.clock.until(
      writeDurableJson(disk, '/data/node', 'node.json', { ...stored, replicaRole: undefined }),
    );
    return stored;
  }

  describe('is', () => {
    it('a new node that follows a replica, also after switchovers and a restart', async () => {
      const far = await start({ follow: b.url });
      await expectReadReplica(far, a);
      await switchOver(b);
      await expectReadReplica(far, b);
      await restart(far);
      await expectReadReplica(far, b);
      await switchOver(a);
      await expectReadReplica(far, a);
      expect(statusOf(far).upstream!.url).to.equal(b.url);
    });

    it('a node with the option readReplica, even if it follows the primary', async () => {
      const far = await start({ follow: a.url, readReplica: true });
      await expectReadReplica(far, a);
      expect(statusOf(a).followers.find(({ name }) => name === 'far')).to.include({
        readReplica: true,
        connected: true,
        inStep: false,
      });
    });

    it('a chained replica of release 2.0, even if its upstream has become the primary meanwhile', async () => {
      const far = await start({ follow: b.url });
      await far.stop();
      expect(await runInOldRelease(far)).to.include({ role: 'replica', followsPrimary: false });
      await switchOver(b);
      await restart(far);
      await expectReadReplica(far, b);
    });

    it('a member that was forgotten, and then told to follow a replica', async () => {
      const far = await start({ follow: a.url });
      await far.stop();
      await cluster.expectWritten(a, 'without');
      await cluster.clock.until(a.node.admin.forget('far'));
      await cluster.clock.advance(2_000);
      await restart(far, { follow: b.url });
      await expectReadReplica(far, a);
    });
  });

  describe('is not', () => {
    it('a member whose follow names a node that has become a replica', async () => {
      const c = await start({ follow: a.url }, 'c');
      await c.stop();
      expect(await runInOldRelease(c)).to.include({ followsPrimary: true });
      await cluster.expectWritten(a, 'without');
      await cluster.clock.until(a.node.admin.forget('c'));
      await switchOver(b);
      await restart(c);
      await expectMember(c);
    });

    it('a member whose follow is changed to a replica', async () => {
      const c = await start({ follow: a.url }, 'c');
      await restart(c, { follow: b.url });
      await expectMember(c);
    });

    it('a wiped member that rejoins through a replica', async () => {
      const c = await start({ follow: a.url }, 'c');
      await switchOver(b);
      await c.stop();
      c.mount(undefined);
      await restart(c);
      await expectMember(c);
    });

    it('a new node whose peers lead it to a replica', async () => {
      cluster.network.partition('http://c', a.url);
      const c = await start({ peers: [b.url] }, 'c');
      await cluster.clock.advance(10_000);
      expect(statusOf(c).upstream).to.include({ url: b.url, connected: true });
      cluster.heal();
      await expectMember(c);
    });

    it('a new node with readReplica false that follows a replica', async () => {
      await expectMember(await start({ follow: b.url, readReplica: false }));
    });
  });

  it('has no metric for being in step, whose alert would fire for ever', async () => {
    const far = await start({ follow: b.url });
    expect([b, far].map(({ metrics }) => metrics.gauges().isInStep)).to.deep.equal([true, null]);
  });

  it('delays no write, and counts toward no ack level', async () => {
    const far = await start({ follow: a.url, readReplica: true });
    expect(await cluster.write(a, 'twice', 2)).to.equal('too-few-members');
    cluster.isolate(far);
    const startMs = cluster.clock.monotonicMs();
    await cluster.expectWritten(a, 'quick', 'all');
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(100);
  });

  it('is not enrolled by a primary that ignores its role, as release 2.0 does', async () => {
    const { serve } = LogSender.prototype;
    stub(LogSender.prototype, 'serve').callsFake(function (this: LogSender, request) {
      return serve.call(this, { ...request, headers: { ...request.headers, 'shiplog-role': '' } });
    });
    const far = await start({ follow: b.url });
    await switchOver(b);
    await expectReadReplica(far, b);
  });

  it('is not enrolled even if it gives its URL', async () => {
    const { serve } = LogSender.prototype;
    stub(LogSender.prototype, 'serve').callsFake(function (this: LogSender, request) {
      return serve.call(this, { ...request, target: `${request.target}&advertise=http://far` });
    });
    await expectReadReplica(await start({ follow: a.url, readReplica: true }), a);
  });

  it('follows the primary within seconds after its upstream has stopped', async () => {
    const far = await start({ follow: b.url });
    await b.stop();
    await cluster.clock.advance(6_000);
    expect(statusOf(far).upstream).to.include({ url: a.url, connected: true });
    await expectReadReplica(far, a);
  });

  describe('that has moved to the primary', () => {
    const upstreamOf = (machine: Machine): string => statusOf(machine).upstream!.url;

    async function startMoved(upstream = b): Promise<Machine> {
      const far = await start({ follow: upstream.url });
      await upstream.stop();
      await cluster.until(() => upstreamOf(far) === a.url);
      return far;
    }

    /** Puts a tunnel in front of b, and returns the times at which it was asked for the log. */
    function openTunnel(passesLog: () => boolean): number[] {
      const askedMs: number[] = [];
      cluster.network.listen('http://tunnel', (request) => {
        if (!request.target.startsWith('/wal')) return cluster.handlerOf(b.node)(request);
        askedMs.push(cluster.clock.monotonicMs());
        return passesLog()
          ? cluster.handlerOf(b.node)(request)
          : Promise.reject(new ShiplogError('not-ready', 'no log'));
      });
      return askedMs;
    }

    it('returns to follow within seconds after that node is back', async () => {
      const far = await startMoved();
      await cluster.expectWritten(a, 'meanwhile');
      await cluster.clock.advance(60_000);
      await b.start();
      await cluster.clock.advance(8_000);
      expect(statusOf(far).upstream).to.include({ url: b.url, connected: true });
      await expectReadReplica(far, a);
    });

    it('returns after a restart of its own, and also to a read replica', async () => {
      const hub = await start({ follow: b.url }, 'hub');
      const far = await startMoved(hub);
      await far.stop();
      await restart(hub);
      await restart(far);
      expect(statusOf(far).upstream).to.include({ url: hub.url, connected: true });
    });

    it('stays while the node at follow does not hear the primary', async () => {
      const hub = await start({ follow: b.url }, 'hub');
      const far = await startMoved(hub);
      for (const { url } of [a, b]) cluster.network.partition(hub.url, url);
      const stops = spy(UpstreamLink.prototype, 'stop');
      await hub.start();
      await cluster.clock.advance(30_000);
      expect(statusOf(far).upstream).to.include({ url: a.url, connected: true });
      expect(stops.callCount).to.equal(0);
    });

    it('does not return to a node that follows it', async () => {
      const hub = await start({ follow: b.url }, 'hub');
      const far = await startMoved(hub);
      await restart(hub, { follow: far.url });
      await cluster.clock.advance(3_000);
      expect([far, hub].map(upstreamOf)).to.deep.equal([a.url, far.url]);
    });

    it('stays if the node at follow lacks a write that arrived during the question', async () => {
      const hub = await start({ follow: b.url }, 'hub');
      const far = await startMoved(hub);
      const { stop } = UpstreamLink.prototype;
      const stops = stub(UpstreamLink.prototype, 'stop').callsFake(async function (this: UpstreamLink) {
        for (const { url } of [a, b]) cluster.network.partition(hub.url, url);
        await a.put('late', 'write');
        await sleep(cluster.clock, 100);
        return stop.call(this);
      });
      await hub.start();
      await cluster.until(() => stops.called);
      await cluster.clock.advance(300);
      expect([far.get('late'), hub.get('late')]).to.deep.equal(['write', undefined]);
      expect(statusOf(far).upstream).to.include({ url: a.url, connected: true });
    });

    it('returns by the URL in follow, and ever more rarely if no log comes from there', async () => {
      let passesLog = true;
      const askedMs = openTunnel(() => passesLog);
      const far = await start({ follow: 'http://tunnel' });
      passesLog = false;
      await restart(b);
      await cluster.clock.advance(400_000);
      const gapsMs = askedMs.slice(1).map((timeMs, index) => timeMs - askedMs[index]!);
      expect(Math.max(...gapsMs)).to.be.within(120_000, 160_000);
      passesLog = true;
      await cluster.clock.advance(320_000);
      expect(statusOf(far).upstream).to.include({ url: 'http://tunnel', connected: true });
    });
  });

  it('follows another member if it can not reach the primary', async () => {
    const far = await start({ follow: a.url, readReplica: true });
    cluster.network.partition(far.url, a.url);
    await cluster.expectWritten(a, 'relayed');
    await cluster.until(() => far.get('relayed') === 'relayed');
    expect(statusOf(far)).to.nested.include({ readReplica: true, 'upstream.url': b.url });
  });

  it('follows the new primary after a takeover', async () => {
    const far = await start({ follow: a.url, readReplica: true });
    a.losePower();
    await cluster.untilWritesAreBack(b);
    await cluster.until(() => far.get('after') === 'after');
    await expectReadReplica(far, b);
  });

  it('never takes over, and is promoted only by force', async () => {
    const far = await start({ follow: a.url, readReplica: true });
    await cluster.expectWritten(a, 'kept');
    await cluster.clock.advance(100);
    expect(await promote(cluster, far, FORCE))
      .to.have.property('message')
      .that.includes('far is a read replica: to make it a member');
    a.kill();
    b.kill();
    await cluster.expectPrimariesToStay();
    const refusal = await promote(cluster, far);
    expect(refusal).to.have.property('message').that.includes('far is a read replica, so it may lack');
    expect(refusal).to.have.property('command').that.includes('--force --accept-loss unknown');

    expect(await promote(cluster, far, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
    await cluster.expectWritten(far, 'after');
    expect(far.get('kept')).to.equal('kept');
    expect(statusOf(far).readReplica).to.equal(undefined);
  });

  it('does not take over even if the arbiter still names it as a holder', async () => {
    await restart(b, { failoverPriority: 0 });
    const far = await start({ follow: a.url });
    await expectMember(far);
    a.kill();
    far.kill();
    await far.start({ readReplica: true });
    await cluster.clock.advance(20_000);
    expect(cluster.isHolder(far)).to.equal(true);
    expect(cluster.primaries).to.deep.equal([]);
  });

  it('becomes a member with readReplica false, and stays one without the option', async () => {
    const far = await start({ follow: b.url });
    await restart(far, { readReplica: false });
    await expectMember(far);
    await restart(far);
    await expectMember(far);
  });

  it('that is still a member replicates only after it has been forgotten', async () => {
    const far = await start({ follow: a.url });
    await restart(far, { readReplica: true });
    await cluster.expectWritten(a, 'later');
    expect(far.get('later')).to.equal(undefined);
    expect(statusOf(far).upstream!.lastError).to.include('run shiplog forget far');
    await cluster.clock.until(a.node.admin.forget('far'));
    await cluster.clock.advance(5_000);
    await expectReadReplica(far, a);
  });

  it('refuses to pause failover, which the members would ignore, and names them', async () => {
    const far = await start({ follow: b.url });
    const failure = await cluster.clock.until(far.node.admin.setFailoverPaused(true).catch(String));
    expect(failure).to.include(`send the command to a member: ${a.url}, ${b.url}`);
    expect(statusOf(far).failover!.isPaused).to.equal(false);
  });

  it('stays one if its directory is copied', async () => {
    const far = await start({ follow: b.url });
    await far.stop();
    const copy = cluster.member('copy', { follow: a.url });
    copy.mount(far.image());
    await restart(far, { follow: a.url });
    await restart(copy);
    await cluster.clock.advance(10_000);
    expect(copy.node.nodeId).to.not.equal(far.node.nodeId);
    await expectReadReplica(copy, a);
  });

  it('founds no cluster', async () => {
    const failure = await cluster.machine('lone', { readReplica: true }).start().catch(String);
    expect(failure).to.be.a('string').that.includes("a read replica can't found");
  });
});

describe('a read replica in a cluster without an arbiter', () => {
  async function withReadReplica(options: Partial<NodeOptions> = {}) {
    const { cluster, primary, replica } = await MemoryCluster.pair(options);
    const far = cluster.machine('far', { ...options, follow: primary.url, readReplica: true });
    await far.start();
    await primary.fill(10);
    await cluster.clock.advance(3_000);
    return { cluster, primary, replica, far };
  }

  it('rolls back the writes that a failover has discarded, without an operator', async () => {
    const { cluster, primary, replica, far } = await withReadReplica();
    cluster.network.partition(primary.url, replica.url);
    await cluster.clock.until(primary.put('lost', 'soon'));
    await cluster.clock.untilTrue(() => far.get('lost') === 'soon');
    primary.kill();
    expect(await promote(cluster, replica, FORCE)).to.include({ type: 'promoted' });
    await cluster.clock.advance(15_000);
    expect(statusOf(far)).to.include({ state: 'following', readReplica: true });
    await untilEqual(cluster, replica, far);
    expect(far.get('lost')).to.equal(undefined);
    expect(statusOf(far).salvage).to.have.length(1);
    expect(memberNamesAt(replica)).to.deep.equal(['primary', 'replica']);
    await cluster.stopAll();
  });

  it('has the primary keep the log for it while it is away', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, far } = await withReadReplica({ retention });
    await far.stop();
    const awayAfterLsn = primary.node.reads.visiblePosition().lsn;
    for (let round = 0; round < 5; round += 1) {
      await primary.fill(100, `away${round}-`);
      await cluster.clock.advance(30_000);
    }
    expect(statusOf(primary).log.firstLsn).to.be.at.most(awayAfterLsn + 1);
    await cluster.stopAll();
  });

  it('fetches a snapshot from its upstream, even if it knows that node by another URL', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 10_000, msMax: 1_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({ retention });
    const handler = cluster.handlerOf(replica.node);
    let isSnapshotReady = true;
    cluster.network.listen('http://tunnel', (request) =>
      request.target.startsWith('/snapshot') && !isSnapshotReady
        ? Promise.reject(new ShiplogError('not-ready', 'no snapshot yet'))
        : handler(request),
    );
    const far = cluster.machine('far', { follow: 'http://tunnel' });
    await far.start();
    await cluster.clock.advance(3_000);
    await far.stop();
    for (let round = 0; round < 5; round += 1) {
      await primary.fill(100, `away${round}-`);
      await cluster.clock.advance(30_000);
    }
    isSnapshotReady = false;
    await far.start();
    await cluster.clock.advance(5_000);
    expect(statusOf(far)).to.nested.include({ state: 'bootstrapping', 'upstream.url': 'http://tunnel' });
    await cluster.stopAll();
  });

  it('does not assure a restarted primary that it is still the primary', async () => {
    const { cluster, primary, replica } = await withReadReplica();
    await replica.stop();
    await primary.stop();
    await primary.start();
    await cluster.clock.advance(5_000);
    expect(statusOf(primary).followers).to.have.nested.property('[0].connected', true);
    expect(statusOf(primary).doubt).to.equal('alone');
    await cluster.stopAll();
  });
});
