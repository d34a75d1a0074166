import { expect } from 'chai';
import { ArchiveReader } from '../../../lib/archive/archive-reader.ts';
import { findCatalog, loadCatalogs } from '../../../lib/archive/load-catalog.ts';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { planRestore } from '../../../lib/archive/restore-plan.ts';
import type { restoreTable } from '../../../lib/archive/restore/restore-archive.ts';
import { type RestoreOrder, archivedLsnsOf } from '../../../lib/archive/restore/restore-order.ts';
import { remarksOnArchive } from '../../../lib/cli/status/archive-remarks.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { randomId } from '../../../lib/env/random.ts';
import { NEVER_ABORTED as signal } from '../../archive/restore-in-memory.ts';
import { ArbitratedCluster, reasonsOf } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { rejectionOf } from '../../env/rejection.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { MemoryStore } from '../../support/memory-store.ts';

describe('a node without data beside an archived cluster', () => {
  let cluster: ArbitratedCluster;
  let store: ObjectStore;
  let oldPrimary: Machine, oldReplica: Machine, first: Machine, second: Machine;
  let order: RestoreOrder;

  beforeEach(async () => {
    cluster = new ArbitratedCluster();
    store = cluster.objectStore.connect('operator', cluster.clock);
    oldPrimary = cluster.member('a');
    oldReplica = cluster.member('b', { follow: oldPrimary.url });
    first = cluster.member('c');
    second = cluster.member('d', { follow: first.url });
    for (const machine of cluster.machines) machine.archive = {};
    await oldPrimary.start();
    await oldReplica.start();
    await cluster.untilHealed(oldPrimary, oldReplica);
    await writeAndArchive(oldPrimary, 'old');
    order = {
      newClusterId: randomId(cluster.random),
      fromClusterId: oldPrimary.node.clusterId!,
      position: oldPrimary.node.report.status().archive!.position!,
      archivedLsns: archivedLsnsOf(await cluster.clock.until(loadCatalogs(store, { signal }))),
    };
  });

  it('points to init restore if the record names machines that are gone', async () => {
    loseOldMachines();
    expect((await rejectionOf(first.start())).message)
      .to.include('init restore')
      .and.not.include('delete');
  });

  it('warns in log and status if it founds an empty cluster', async () => {
    expect(oldPrimary.node.report.status().archive).not.to.have.property('foundingWarning');
    loseOldMachines();
    cluster.arbiter.stored = null;
    const warnings: string[] = [];
    first.logger = { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) };
    await first.start();
    await writeAndArchive(first, 'one');
    await writeAndArchive(first, 'two');
    const expected = `also holds cluster ${order.fromClusterId} with 1 key.`;
    expect(warnings.join()).to.include(expected);
    expect(remarksOnArchive([{ url: first.url, status: first.node.report.status() }]).join()).to.include(
      expected,
    );
    const choice = await rejectionOf(cluster.clock.until(findCatalog(store, { signal })));
    expect(choice.message).to.include('has 1 key').and.include('has 2 keys');
  });

  it('restores a guarded pair, whose record fences the old pair even after a failover', async () => {
    await restorePair();
    expect(second.get('old')).to.equal('old');
    first.kill();
    await cluster.untilWritesAreBack(second);
    await oldReplica.start();
    await oldPrimary.start();
    expect(await cluster.write(oldPrimary, 'stray')).to.be.a('string');
    await cluster.expectPrimariesToStay(second.name);
    expect(reasonsOf(oldPrimary)).to.include('restored in place of this one');
    await cluster.expectWritten(second, 'new');
  });

  it('fences an old pair that was cut off, as soon as it reads the arbiter', async () => {
    for (const old of [oldPrimary, oldReplica]) cluster.arbiter.faults.set(old.name, 'refusing');
    cutOffOldMachines();
    await restore();
    cluster.heal();
    await cluster.expectPrimariesToStay(first.name);
  });

  it('refuses while the old cluster answers only through the arbiter', async () => {
    cutOffOldMachines();
    expect(await refusal()).to.include('answers through the arbiter');
    await cluster.expectWritten(oldPrimary, 'unharmed');
  });

  it('refuses while the old cluster answers only at its address', async () => {
    for (const old of [oldPrimary, oldReplica]) cluster.arbiter.faults.set(old.name, 'refusing');
    expect(await refusal()).to.include(`${oldPrimary.url} answers`);
  });

  it('refuses if the old cluster has written since the order', async () => {
    await writeAndArchive(oldPrimary, 'later');
    loseOldMachines();
    expect(await refusal()).to.include('out of date');
  });

  it('leaves the record of an unrelated cluster alone', async () => {
    loseOldMachines();
    const stored = cluster.arbiter.stored!;
    cluster.arbiter.stored = { ...stored, text: stored.text.replace(order.fromClusterId, 'f'.repeat(32)) };
    expect(await refusal()).to.include('not in this archive');
  });

  it('begins again after it was interrupted with the record already replaced', async () => {
    loseOldMachines();
    cluster.arbiter.fault = 'answers-lost';
    await rejectionOf(restore());
    expect(cluster.record.clusterId).to.equal(order.newClusterId);
    first.crash();
    cluster.heal();
    await restore();
    expect(first.get('old')).to.equal('old');
  });

  it('goes on with the time of the archived cluster, by which its deadlines count', async () => {
    loseOldMachines();
    const time = { clockAheadMs: -7_200_000 };
    await first.start({
      restore: { order, restoreTable: async (...args) => ({ ...(await restoreMemoryTable(...args)), time }) },
    });
    await cluster.clock.advance(1_000);
    expect(first.node.report.status().checks.find(({ name }) => name === 'clock')?.cause).to.include('ahead');
  });

  it('joins the restored cluster when it loses its disk later', async () => {
    await restorePair();
    first.kill();
    first.mount(undefined);
    await cluster.untilWritesAreBack(second);
    await restore();
    await cluster.untilHealed(first, second);
    expect(first.get('after')).to.equal('after');
  });

  it('does not restore again when all disks are lost later, not even without the record', async () => {
    await restorePair();
    await writeAndArchive(first, 'new');
    first.kill();
    second.kill();
    first.mount(undefined);
    expect(await refusal()).to.include('do not answer');
    cluster.arbiter.stored = null;
    expect(await refusal()).to.include('out of date');
  });

  async function writeAndArchive(machine: Machine, key: string): Promise<void> {
    await cluster.expectWritten(machine, key);
    await cluster.clock.advance(2_500);
  }

  function loseOldMachines(): void {
    oldPrimary.kill();
    oldReplica.kill();
  }

  function cutOffOldMachines(): void {
    for (const { url } of [oldPrimary, oldReplica]) cluster.network.partition(first.url, url);
  }

  async function restorePair(): Promise<void> {
    loseOldMachines();
    await restore();
    await second.start();
    await cluster.untilHealed(first, second);
  }

  /** Expects that the restore fails and leaves the record alone, and returns the message. */
  async function refusal(): Promise<string> {
    const { stored } = cluster.arbiter;
    const { message } = await rejectionOf(restore());
    expect(cluster.arbiter.stored).to.equal(stored);
    return message;
  }

  function restore(): Promise<unknown> {
    return first.start({ restore: { order, restoreTable: restoreMemoryTable } });
  }

  /** Replays the log into a table in memory. The snapshot is from before the first write, so it has no rows. */
  const restoreMemoryTable: typeof restoreTable = async (source, place) => {
    const plan = planRestore(source.catalog, source.moment);
    const { lsn, chain, history } = plan.snapshot.manifest;
    const restored = await place(async ({ databasePath, clusterId }) => {
      const table = MemoryStore.create(
        { disk: first.disk, clock: cluster.clock, clusterId },
        { lsn, chain, history },
      );
      for await (const batch of new ArchiveReader(source).replay(plan)) await table.apply([batch]);
      await table.exportSnapshot(databasePath);
      return { ...table.applied, wallMs: 0, rowCount: await table.scan('countRows', undefined) };
    });
    return { ...restored, warnings: [] };
  };
});
