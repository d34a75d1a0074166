import { expect } from 'chai';
import { stub } from 'sinon';
import { ROWS_PATH } from '../../../lib/cluster/bootstrap/shared-rows.ts';
import type { RowRepair } from '../../../lib/storage/table/store.ts';
import { DamagedRowError, DamagedTableError } from '../../../lib/storage/table/check/table-damage.ts';
import { untilVerdict } from '../../node/checks/verdicts.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';
import { ForkedPair } from './forked-pair.ts';

/** Makes the store act as SQLite does when a transaction meets a corrupt page. */
function corruptPage(machine: Machine): void {
  const store = machine.stores.last!;
  stub(store, 'apply').callsFake(() => {
    const error = new DamagedTableError('a page is corrupt');
    store.damage.note(error);
    return Promise.reject(error);
  });
}

function damageRow(machine: Machine, key: string): void {
  const store = machine.stores.last!;
  stub(store, 'get').callThrough().withArgs(key).throws(new DamagedRowError(key));
  store.damage.note(new DamagedRowError(key));
}

describe('TableRepair', () => {
  it('makes each primary with a corrupt page hand over and fetch a new copy, and keeps its writes', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const [damaged, successor] of [
      [a, b],
      [b, a],
    ] as const) {
      const store = damaged.stores.last;
      const startMs = cluster.clock.monotonicMs();
      corruptPage(damaged);
      await cluster.clock.until(damaged.put(damaged.name, 'kept'));
      await cluster.clock.untilTrue(() => damaged.stores.last !== store && damaged.node.report.health().ok);
      expect(cluster.clock.monotonicMs() - startMs, 'without a cooldown').to.be.below(60_000);
      expect(cluster.primaries).to.deep.equal([successor.name]);
      expect(damaged.get(damaged.name)).to.equal('kept');
      await untilVerdict(cluster, damaged, 'table', 'ok');
    }
    await cluster.stopAll();
  });

  it('lets a replica with a damaged row take over', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    damageRow(b, 'key');
    await untilVerdict(cluster, b, 'table', 'failed');
    a.crash();
    await cluster.clock.untilTrue(() => b.node.role === 'primary');
    await cluster.stopAll();
  });

  it('lets no former primary vouch for a row beyond the end of its epoch', async () => {
    const { cluster, a, b } = await ForkedPair.create();
    const store = b.stores.last!;
    await cluster.clock.untilTrue(() => store.applied.lsn === b.node.reads.visiblePosition().lsn);
    const repairRow = stub<[RowRepair], Promise<boolean>>().resolves(false);
    Object.assign(store, { repairRow });
    // `a` answers, but does not learn that the failover has discarded its last writes.
    cluster.network.faultOf = ({ target }) => (target === ROWS_PATH ? undefined : { refuse: true });
    cluster.network.cut();
    cluster.network.heal();
    damageRow(b, 'overwritten');
    await cluster.clock.untilTrue(() => repairRow.called);
    const { row, throughLsn } = repairRow.firstCall.args[0];
    expect(row.value, 'a discarded write').to.equal('tail');
    expect(store.applied.lsn, 'at a position that seems to be in both logs').to.be.within(
      row.lsn,
      a.node.reads.visiblePosition().lsn,
    );
    expect(throughLsn).to.equal(store.applied.history.epochs[0]!.lastLsn).and.be.below(row.lsn);
    await cluster.stopAll();
  });

  it("keeps a replica's table while the primary knows of damage in its own", async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    const store = replica.stores.last!;
    damageRow(primary, 'key');
    store.damage.note(new DamagedTableError('a page is corrupt'));
    await cluster.clock.advance(30_000);
    expect(replica.stores.last === store).to.equal(true);
    await cluster.stopAll();
  });

  it("goes back to its own table if the primary's snapshot reveals damage", async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await primary.fill(5);
    await cluster.clock.advance(60_000);
    const exporting = stub(primary.stores.last!, 'exportSnapshot').rejects(new DamagedRowError('key'));
    replica.stores.last!.damage.note(new DamagedTableError('a page is corrupt'));
    await cluster.clock.untilTrue(
      () => exporting.called && replica.node.report.status().state === 'following',
    );
    expect(replica.get('key4')).to.match(/^4/);
    await cluster.stopAll();
  });

  it('stops a lone node that can apply nothing, with advice', async () => {
    const cluster = new MemoryCluster();
    const machine = cluster.machine('primary');
    const node = await machine.start();
    corruptPage(machine);
    await cluster.clock.until(machine.put('key', 'value'));
    const failure = await cluster.clock.until(node.failed);
    expect(failure).to.include({ code: 'store-failed' });
    expect(failure.message).to.include('a page is corrupt').and.include('restore');
    await machine.stop();
  });
});
