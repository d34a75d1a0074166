import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { ShiplogError } from '../../lib/base/errors.ts';
import { LIMITS } from '../../lib/base/limits.ts';
import { supports } from '../../lib/protocol/safeguards.ts';
import type { ForeignLock } from '../../lib/storage/table/foreign-lock.ts';
import { ArbitratedCluster } from '../cluster/auto-failover/arbitrated-cluster.ts';
import { untilEqual } from '../cluster/promotion/three-nodes.ts';
import { engineOf } from '../services/past/undo-pair.ts';
import { rejectionOf } from '../env/rejection.ts';
import type { Machine } from '../support/memory-cluster.ts';
import { untilVerdict } from './checks/verdicts.ts';

/** Makes the machine's store act as SQLite does under this lock. Returns a function that ends the lock. */
function lock(machine: Machine, foreignLock: ForeignLock): () => void {
  const store = Object.assign(machine.stores.last!, { foreignLock });
  const sandbox = createSandbox();
  if (foreignLock === 'read') sandbox.stub(store, 'checkpoint').resolves(undefined);
  else sandbox.stub(store, 'apply').rejects(new ShiplogError('store-failed', 'database is locked'));
  return () => {
    sandbox.restore();
    Object.assign(store, { foreignLock: undefined });
  };
}

/** Counts the machine's last write as this share of the log that may follow a checkpoint. */
function fillLog(machine: Machine, share: number): void {
  const { table, wal } = engineOf(machine);
  table.renewedValues.backlog.add(wal.end.lsn, share * LIMITS.uncheckpointedBytesDuringCopyMax);
}

describe("another process's lock on the table", () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;

  beforeEach(async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
  });

  afterEach(() => cluster.stopAll());

  it('fails a check long before writes stall, and causes no handover until then', async () => {
    const unlock = lock(a, 'read');
    await cluster.expectWritten(a, 'first');
    expect(await untilVerdict(cluster, a, 'table-lock', 'failed')).to.include('another process');
    expect(cluster.primaries).to.deep.equal(['a']);
    unlock();
    await untilVerdict(cluster, a, 'table-lock', 'ok');
  });

  it('keeps failover from being shown as ready, because a locked replica falls behind', async () => {
    lock(b, 'read');
    await cluster.expectWritten(a, 'first');
    await untilVerdict(cluster, b, 'table-lock', 'failed');
    expect(supports(b.node.report.status().checks, 'failover')).to.equal(false);
  });

  it('makes the primary hand over when a reader has let the log grow halfway to its limit', async () => {
    lock(a, 'read');
    await cluster.expectWritten(a, 'first');
    fillLog(a, 0.6);
    await cluster.untilWritesAreBack(b);
    expect(a.node.report.status().failover!.sickness).to.include({ kind: 'table-locked' });
  });

  it('refuses writes at the limit, so that none holds up the handover', async () => {
    const unlock = lock(a, 'read');
    await cluster.expectWritten(a, 'first');
    fillLog(a, 1.1);
    const refusal = await rejectionOf(cluster.clock.until(a.put('refused', 'x')));
    expect(refusal).to.include({ code: 'overloaded' });
    await cluster.untilWritesAreBack(b);
    unlock();
    await untilEqual(cluster, a, b);
    expect(a.get('refused')).to.equal(undefined);
  });

  it('makes the primary hand over if it is the write lock, and lets it catch up afterwards', async () => {
    const unlock = lock(a, 'write');
    await cluster.expectWritten(a, 'first');
    await cluster.untilWritesAreBack(b);
    expect(await untilVerdict(cluster, a, 'table-lock', 'failed')).to.include('write lock');
    await cluster.clock.advance(5_000);
    unlock();
    await cluster.until(() => engineOf(a).store.get('first') !== undefined);
  });

  for (const kind of ['read', 'write'] as const) {
    it(`does not pass for a slow SQLite that needs writes throttled, if it is a ${kind} lock`, async () => {
      lock(b, kind);
      await cluster.expectWritten(a, 'first');
      await cluster.clock.advance(15_000);
      const { throttle } = engineOf(b);
      await throttle.admit(LIMITS.groupBytesMax);
      expect(throttle.waitForBulk()).to.equal(undefined);
    });
  }

  it('does not keep a node from stopping', async () => {
    lock(b, 'write');
    await cluster.expectWritten(a, 'first');
    await cluster.clock.advance(3_000);
    await untilVerdict(cluster, b, 'table-lock', 'failed');
    await b.stop();
  });

  it('leaves a locked replica behind, which catches up afterwards', async () => {
    const unlock = lock(b, 'read');
    await cluster.expectWritten(a, 'first');
    fillLog(b, 1.1);
    await cluster.untilWritesAreBack(a);
    await untilVerdict(cluster, b, 'table-lock', 'failed');
    unlock();
    await untilEqual(cluster, a, b);
  });
});
