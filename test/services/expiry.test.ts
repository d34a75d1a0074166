import { expect } from 'chai';
import { MemoryCluster, type Machine } from '../support/memory-cluster.ts';
import { executeSingle } from '../support/execute.ts';

const HOUR_MS = 3_600_000;

function setFor(machine: Machine, key: string, ttlMs: number, value = 'v'): Promise<unknown> {
  return executeSingle(machine.node.writes, { kind: 'timed-put', key, value, expiry: { ttlMs } }, {});
}

describe('a key that expires', () => {
  it('is gone from reads on every node from its deadline on, and then from every table', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(setFor(primary, 'session', 10_000, 'ann'));
    await cluster.clock.untilTrue(() => replica.get('session') === 'ann');
    await cluster.clock.advance(9_900);
    expect([primary.get('session'), replica.get('session')]).to.deep.equal(['ann', 'ann']);
    await cluster.clock.advance(100);
    expect([primary.get('session'), replica.get('session')]).to.deep.equal([undefined, undefined]);
    await cluster.clock.advance(5_000);
    for (const { stores } of [primary, replica]) {
      expect(await cluster.clock.until(stores.last!.scan('countRows', undefined))).to.equal(0);
    }
    await cluster.stopAll();
  });

  it('is absent for conditions, deletes and touches before it is deleted', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    const { clock } = cluster;
    await clock.until(setFor(primary, 'lock', 10, 'a'));
    const other = executeSingle(
      primary.node.writes,
      { kind: 'put', key: 'lock', value: 'b' },
      { ifNoneMatch: '*' },
    );
    expect(await clock.until(other)).to.include({ outcome: 'precondition-failed' });
    await clock.advance(10);
    expect(
      await clock.until(executeSingle(primary.node.writes, { kind: 'delete', key: 'lock' }, {})),
    ).to.deep.equal({
      outcome: 'absent',
    });
    expect(
      await clock.until(
        executeSingle(primary.node.writes, { kind: 'touch', key: 'lock', expiry: { ttlMs: HOUR_MS } }, {}),
      ),
    ).to.deep.equal({ outcome: 'absent' });
    expect(
      await clock.until(
        executeSingle(primary.node.writes, { kind: 'put', key: 'lock', value: 'c' }, { ifMatch: '*' }),
      ),
    ).to.include({ outcome: 'precondition-failed' });
    expect(
      await clock.until(
        executeSingle(primary.node.writes, { kind: 'put', key: 'lock', value: 'b' }, { ifNoneMatch: '*' }),
      ),
    ).to.include({ outcome: 'written' });
    // What is written anew is not deleted with what had expired.
    await clock.advance(5_000);
    expect(primary.get('lock')).to.equal('b');
    await cluster.stopAll();
  });

  // redis#3127
  it('is not served by a replica that has lost its primary', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(setFor(primary, 'session', 60_000));
    await cluster.clock.untilTrue(() => replica.get('session') === 'v');
    primary.crash();
    await cluster.clock.advance(59_000);
    expect(replica.get('session')).to.equal('v');
    await cluster.clock.advance(1_000);
    expect(replica.get('session')).to.equal(undefined);
    await cluster.stopAll();
  });

  // redis#8474, etcd#9888
  it('does not live longer because of lag or a failover', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(setFor(primary, 'session', 60_000));
    const { expiresAtMs } = primary.node.reads.read('session')!;
    await cluster.clock.advance(20_000);
    const events: string[] = [];
    await cluster.clock.until(
      (async () => {
        for await (const { type } of replica.node.admin.promote({
          force: false,
          acceptLoss: null,
          isDryRun: false,
        })) {
          events.push(type);
        }
      })(),
    );
    expect(events.at(-1)).to.equal('promoted');
    expect(replica.node.reads.read('session')).to.include({ expiresAtMs });
    await cluster.clock.advance(39_000);
    expect(replica.get('session')).to.equal('v');
    await cluster.clock.advance(1_100);
    expect(replica.get('session')).to.equal(undefined);
    await cluster.stopAll();
  });

  // nats-server#6959
  it('keeps its deadline in an update only on request, and reports the deadline', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    const { clock } = cluster;
    await clock.until(setFor(primary, 'k', HOUR_MS));
    const { expiresAtMs } = primary.node.reads.read('k')!;
    await clock.until(
      executeSingle(primary.node.writes, { kind: 'timed-put', key: 'k', value: '2', expiry: 'keep' }, {}),
    );
    expect(primary.node.reads.read('k')).to.include({ value: '2', expiresAtMs });
    await clock.until(primary.put('k', '3'));
    expect(primary.node.reads.read('k')).to.include({ value: '3', expiresAtMs: null });
    await cluster.stopAll();
  });

  it('does not expire early if the clock of the primary is set an hour ahead, even after a restart', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(setFor(primary, 'session', 30 * 60_000));
    cluster.clock.jumpWall(HOUR_MS);
    await cluster.clock.advance(60_000);
    expect([primary.get('session'), replica.get('session')]).to.deep.equal(['v', 'v']);
    for (const machine of [replica, primary]) {
      await machine.stop();
      await machine.start();
      expect(machine.get('session'), machine.name).to.equal('v');
      await cluster.clock.advance(60_000);
      expect(machine.get('session'), machine.name).to.equal('v');
    }
    await cluster.stopAll();
  });

  it('does not expire early if the clock of a stopped primary is changed, because the replicas know the time', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(setFor(primary, 'session', 30 * 60_000));
    await cluster.clock.untilTrue(() => replica.get('session') === 'v');
    primary.crash();
    cluster.clock.jumpWall(HOUR_MS);
    await primary.start();
    await cluster.clock.advance(60_000);
    expect([primary.get('session'), replica.get('session')]).to.deep.equal(['v', 'v']);
    await cluster.stopAll();
  });

  it('does not expire early after a restart of a node that is alone, whose clock was set while it ran', async () => {
    const cluster = new MemoryCluster();
    const primary = cluster.machine('primary');
    await primary.start();
    await cluster.clock.until(setFor(primary, 'session', 30 * 60_000));
    cluster.clock.jumpWall(HOUR_MS);
    await cluster.clock.advance(5_000);
    primary.crash();
    await primary.start();
    expect(primary.get('session')).to.equal('v');
    await cluster.stopAll();
  });

  it('has expired after a suspend, and new deadlines lie ahead, also after a restart', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    const { clock } = cluster;
    await clock.until(setFor(primary, 'session', 30 * 60_000));
    await clock.untilTrue(() => replica.get('session') === 'v');
    clock.suspend(8 * HOUR_MS);
    expect([primary.get('session'), replica.get('session')]).to.deep.equal([undefined, undefined]);
    await clock.advance(5_000);
    for (const machine of [replica, primary]) {
      await machine.stop();
      await machine.start();
      expect(machine.get('session'), machine.name).to.equal(undefined);
      await clock.until(setFor(primary, 'new', HOUR_MS));
      expect(primary.node.reads.read('new')!.expiresAtMs).to.be.closeTo(clock.wallMs() + HOUR_MS, 1_000);
    }
    await cluster.stopAll();
  });

  it('has expired after a time in which no node ran', async () => {
    const cluster = new MemoryCluster();
    const primary = cluster.machine('primary');
    await primary.start();
    await cluster.clock.until(setFor(primary, 'session', 30 * 60_000));
    await primary.stop();
    await cluster.clock.advance(HOUR_MS);
    await primary.start();
    expect(primary.get('session')).to.equal(undefined);
    await cluster.stopAll();
  });
});
