import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { restoreInMemory } from '../restore-in-memory.ts';
import { ArchivedCluster, type ArchiveSetup, SHORT_LOG, statusOf } from './archived-cluster.ts';

describe('the archiver', () => {
  let cluster: ArchivedCluster;

  beforeEach(() => {
    cluster = new ArchivedCluster();
  });

  afterEach(() => cluster.stopAll());

  /** Starts the primary `a`, and waits for its first snapshot. */
  async function startPrimary(options?: Partial<NodeOptions>, archive?: ArchiveSetup): Promise<Machine> {
    const a = await cluster.start('a', options, archive);
    await cluster.untilArchived(a);
    return a;
  }

  const firstLsnOf = ({ node }: Machine): number => node.report.status().log.firstLsn;
  const namesWith = (part: string): string[] =>
    cluster.objectStore.names().filter((name) => name.includes(part));

  describe('on one node', () => {
    it('archives every write, so that each time since its start can be restored', async () => {
      const a = await startPrimary();
      await cluster.expectWritten(a, 'first');
      await cluster.clock.advance(100);
      const wallMs = cluster.clock.wallMs();
      await cluster.clock.advance(100);
      await cluster.expectWritten(a, 'second');
      expect(statusOf(a).ageMs).to.be.within(1, 1_000);
      await cluster.untilArchived(a);

      expect(await cluster.restoredKeys({ kind: 'time', wallMs })).to.deep.equal(['first']);
      expect(await cluster.restoredKeys()).to.deep.equal(['first', 'second']);
      const since = new Date((await cluster.catalog()).spans[0]!.fromMs).toISOString();
      expect(statusOf(a)).to.include({ ageMs: 0, gapCount: 0, error: null, restorableSince: since });
      expect(a.metrics.gauges().archive).to.deep.equal(statusOf(a));
    });

    it('begins with a snapshot of the data that a node had before it got an archive', async () => {
      const a = cluster.machine('a');
      await a.start();
      await a.fill(100);
      expect(a.node.report.status().archive).to.equal(null);
      await a.stop();
      a.archive = {};
      await a.start();
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 100, gapCount: 0 });
    });

    it('splits a backlog into objects of a few MiB, without waiting for its interval', async () => {
      const a = await startPrimary({ segmentBytes: 4 * MIB }, { intervalMs: 3_600_000 });
      for (const key of ['a', 'b', 'c']) await cluster.clock.until(a.put(key, 'v'.repeat(2.5 * MIB)));
      await cluster.untilArchived(a);
      expect(namesWith('/log/')).to.have.length(2);
      expect(await cluster.restoredKeys()).to.deep.equal(['a', 'b', 'c']);
    });

    it('keeps each value whole, although it reads in steps and encodes all objects in one buffer', async () => {
      const a = await startPrimary({ segmentBytes: 4 * MIB });
      const written = new Map<string, string>();
      for (const sizes of [[300_000, 1, 200_000], [5], [70_000, 70_000, 6 * MIB, 9]]) {
        for (const size of sizes) {
          const [key, value] = [`key${written.size}`, String(written.size).repeat(size)];
          written.set(key, value);
          await cluster.clock.until(a.put(key, value));
        }
        await cluster.untilArchived(a);
      }
      const restored = await restoreInMemory(cluster.objectStore, await cluster.catalog());
      for (const [key, value] of written) expect(restored.get(key) === value, key).to.equal(true);
    });

    it('writes ever fewer marks while the cluster is idle, and neither log nor snapshots', async () => {
      const a = await startPrimary({}, { intervalMs: 10_000, retentionMs: 3_600_000 });
      await cluster.clock.advance(1_000);
      const { requests } = cluster.objectStore;
      requests.length = 0;
      await cluster.clock.advance(30 * 60_000);

      const puts = requests.filter(({ method, name }) => method === 'put' && !name.endsWith('/probe'));
      expect(puts.filter(({ name }) => !name.includes('/marks/'))).to.deep.equal([]);
      expect(puts.length).to.be.within(5, 10);
      expect((await cluster.catalog()).spans[0]!.throughMs).to.be.above(cluster.clock.wallMs() - 11 * 60_000);
      expect(statusOf(a).ageMs).to.equal(0);
    });

    it('takes a new snapshot when the last is old and something has changed', async () => {
      const a = await startPrimary({}, { retentionMs: 70_000 });
      await cluster.expectWritten(a, 'key');
      await cluster.clock.advance(8_000);
      expect(namesWith('/manifest')).to.have.length(1);
      await cluster.clock.advance(4_000);
      expect(namesWith('/manifest')).to.have.length(2);
    });

    describe('with a first snapshot of 6 MiB', () => {
      let a: Machine;
      const hasSnapshot = (): boolean => namesWith('/manifest').length > 0;

      beforeEach(async () => {
        a = cluster.machine('a', { segmentBytes: 16 * MIB });
        await a.start();
        for (const key of ['a', 'b']) await cluster.clock.until(a.put(key, 'v'.repeat(3 * MIB)));
        await a.stop();
        a.archive = {};
        await a.start();
        await cluster.until(() => a.node.report.status().tasks.length > 0 || hasSnapshot());
      });

      it('pauses for the clients in proportion to that size', async () => {
        await cluster.clock.advance(80);
        expect(hasSnapshot()).to.equal(false);
        await cluster.clock.advance(80);
        expect(hasSnapshot()).to.equal(true);
      });

      it('pauses no more once a stop waits for the snapshot', async () => {
        const beganMs = cluster.clock.monotonicMs();
        await a.stop();
        expect(hasSnapshot()).to.equal(true);
        expect(cluster.clock.monotonicMs() - beganMs).to.be.below(100);
      });
    });

    it('shows a snapshot as a task while it is under way', async () => {
      cluster.objectStore.latencyMsOf = () => 500;
      const a = await cluster.start('a');
      await cluster.until(() => a.node.report.status().tasks[0]?.name === 'archive snapshot');
      await cluster.untilArchived(a);
      await cluster.clock.settle();
      expect(a.node.report.status().tasks).to.deep.equal([]);
    });

    it('stores a manifest only after the log before it', async () => {
      const a = await startPrimary({}, { intervalMs: 60_000, retentionMs: 70_000 });
      await cluster.expectWritten(a, 'key');
      await cluster.until(() => namesWith('/manifest').length === 2);
      await cluster.expectArchive({ keyCount: 1, gapCount: 0 });
    });

    it('goes on after a crash where the archive ends, without a new snapshot', async () => {
      const a = await startPrimary(SHORT_LOG);
      cluster.objectStore.fault = 'refusing';
      await a.fill(300);
      a.losePower();
      await a.start();
      await a.fill(300, 'later');
      await cluster.clock.advance(3_000);
      cluster.objectStore.fault = undefined;
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 600, gapCount: 0 });
      expect(namesWith('/manifest')).to.have.length(1);
    });

    it('uploads the last writes and a mark at a clean stop', async () => {
      const a = await startPrimary({}, { intervalMs: 3_600_000 });
      await cluster.expectWritten(a, 'last');
      await cluster.clock.advance(100);
      const wallMs = cluster.clock.wallMs() - 1;
      await a.stop();
      expect(await cluster.restoredKeys({ kind: 'time', wallMs })).to.deep.equal(['last']);
    });
  });

  describe('at a stop with a slow store', () => {
    async function stopWithLatency(latencyMs: number): Promise<number> {
      const a = await startPrimary({}, { intervalMs: 3_600_000 });
      cluster.objectStore.latencyMsOf = () => latencyMs;
      await cluster.expectWritten(a, 'last');
      const startMs = cluster.clock.monotonicMs();
      await a.stop();
      cluster.objectStore.latencyMsOf = () => 2;
      return cluster.clock.monotonicMs() - startMs;
    }

    it('waits while the upload makes progress', async () => {
      expect(await stopWithLatency(4_000)).to.be.within(8_000, 8_100);
      expect(await cluster.restoredKeys()).to.deep.equal(['last']);
    });

    it('ends the upload in time for the stop timeout', async () => {
      expect(await stopWithLatency(4_900)).to.be.within(9_000, 9_100);
    });

    it('gives up an upload that stalls', async () => {
      expect(await stopWithLatency(20_000)).to.be.within(5_000, 5_100);
    });
  });

  describe('with a store that fails', () => {
    it('holds up neither writes nor a stop, and reports the age and the error', async () => {
      const a = await startPrimary();
      cluster.objectStore.fault = 'silent';
      const startMs = cluster.clock.monotonicMs();
      await a.fill(100);
      expect(cluster.clock.monotonicMs() - startMs).to.be.below(100);
      await cluster.clock.advance(65_000);
      expect(statusOf(a).ageMs).to.be.within(65_000, 66_100);
      expect(statusOf(a).error).to.contain('memory://archive');

      const stopMs = cluster.clock.monotonicMs();
      await a.stop();
      expect(cluster.clock.monotonicMs() - stopMs).to.be.within(2_000, 2_100);
    });

    it('copes with lost answers and late uploads', async () => {
      const a = await startPrimary();
      for (const fault of ['answer-lost', 'applied-late'] as const) {
        cluster.objectStore.fault = fault;
        await a.fill(10, fault);
        await cluster.clock.advance(1_500);
      }
      cluster.objectStore.fault = undefined;
      await a.fill(10);
      await cluster.untilArchived(a);
      cluster.objectStore.applyLateRequests();
      await cluster.expectArchive({ keyCount: 30, gapCount: 0 });
    });

    it('leaves no gap after a first snapshot whose success it never learns', async () => {
      cluster.objectStore.faultOf = ({ name }) => (name.endsWith('/manifest') ? 'answer-lost' : undefined);
      const a = await cluster.start('a');
      await cluster.until(() => statusOf(a).error !== null);
      await a.fill(10);
      cluster.objectStore.faultOf = () => undefined;
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 10, gapCount: 0 });
    });

    it('lets the log go beyond its cap, and shows the gap', async () => {
      const a = await startPrimary(SHORT_LOG);
      cluster.objectStore.fault = 'refusing';
      await a.fill(300, 'key', 1_000);
      await cluster.clock.advance(3_000);
      expect(a.node.report.status().log.bytes).to.be.below(150_000);
      expect(statusOf(a)).to.include({ gapCount: 1, restorableSince: null });

      cluster.objectStore.fault = undefined;
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 300, gapCount: 1 });
      expect(statusOf(a)).to.include({ gapCount: 1, error: null });
    });

    it('goes on from a snapshot if the log that it lacks is damaged', async () => {
      const a = await startPrimary();
      cluster.objectStore.fault = 'refusing';
      await a.fill(300);
      await cluster.clock.advance(3_000);
      await a.stop();
      await a.start();
      const directory = a.disk.directories('/data/node').find((path) => path.endsWith('/wal'))!;
      const [name, bytes] = [...a.disk.contents(directory)].find(([each]) => each.endsWith('.wal'))!;
      const file = await a.disk.open(`${directory}/${name}`, { mode: 'write' });
      await file.writeAt(bytes.indexOf('key7'), [Buffer.from('K')]);
      await file.close();
      cluster.objectStore.fault = undefined;
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 300, gapCount: 1 });
    });

    it('gets past a piece of log that the store never takes', async () => {
      const a = await startPrimary();
      cluster.objectStore.faultOf = ({ name }) =>
        name.includes('/0000000000000002-') ? 'refusing' : undefined;
      await a.fill(10);
      await cluster.untilArchived(a);
      await a.fill(10, 'later');
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 20, gapCount: 1 });
    });

    it('gives no log up while the store takes no snapshot either', async () => {
      const a = await startPrimary();
      cluster.objectStore.faultOf = ({ name }) => (/\/(log|snapshots)\//.test(name) ? 'refusing' : undefined);
      await a.fill(10);
      await cluster.clock.advance(40_000);
      cluster.objectStore.faultOf = () => undefined;
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 10, gapCount: 0 });
    });

    it('fills an emptied store again', async () => {
      const a = await startPrimary();
      await a.fill(10);
      await cluster.untilArchived(a);
      cluster.objectStore.objects.clear();
      await cluster.until(() => namesWith('/manifest').length > 0);
      await cluster.expectArchive({ keyCount: 10, gapCount: 0 });
    });

    it('uploads a lost log object again after a restart', async () => {
      const a = await startPrimary();
      for (const prefix of ['first', 'second']) {
        await a.fill(10, prefix);
        await cluster.untilArchived(a);
      }
      await a.stop();
      cluster.objectStore.objects.delete(namesWith('/log/')[0]!);
      await a.start();
      await cluster.untilArchived(a);
      await cluster.expectArchive({ keyCount: 20, gapCount: 0 });
    });

    it('copies the table only if the disk has room for it', async () => {
      const a = cluster.machine('a', {}, { capacityBytes: 40 * MIB });
      a.archive = {};
      await a.start();
      await cluster.until(() => statusOf(a).error !== null);
      expect(statusOf(a).error).to.match(/^a snapshot for the archive needs \d+ free bytes/);
      a.disk.setCapacity(100 * MIB);
      await cluster.untilArchived(a);
      expect(statusOf(a).error).to.equal(null);
    });
  });

  describe('when the primary changes', () => {
    it('has replicas keep the log, so that a failover leaves no gap', async () => {
      const a = await startPrimary(SHORT_LOG);
      const b = await cluster.start('b', { ...SHORT_LOG, follow: a.url });
      cluster.objectStore.fault = 'refusing';
      await a.fill(500);
      await cluster.clock.advance(3_000);
      expect(b.node.report.status().archive).to.equal(null);
      a.losePower();
      await cluster.clock.advance(4_000);
      await cluster.promote(b);
      cluster.objectStore.fault = undefined;
      await cluster.untilArchived(b);
      await cluster.expectArchive({ keyCount: 500, gapCount: 0 });
      expect(namesWith('/manifest')).to.have.length(1);

      await a.start();
      await b.fill(100, 'later');
      await cluster.clock.advance(65_000);
      expect([firstLsnOf(a), firstLsnOf(b)].every((lsn) => lsn > 400)).to.equal(true);
    });

    it('uploads at a switchover what the successor has only as a snapshot', async () => {
      const a = await startPrimary({}, { intervalMs: 3_600_000 });
      await a.fill(100);
      await cluster.clock.advance(3_000);
      cluster.objectStore.fault = 'refusing';
      const b = await cluster.start('b', { follow: a.url }, { intervalMs: 3_600_000 });
      await cluster.until(() => statusOf(a).error !== null);
      cluster.objectStore.fault = undefined;
      expect(firstLsnOf(b)).to.be.above(100);
      await cluster.promote(b);
      await cluster.untilArchived(b);
      await cluster.expectArchive({ keyCount: 100, gapCount: 0 });
    });

    it('uploads at once what a new replica has only as a snapshot', async () => {
      const a = await startPrimary({}, { intervalMs: 3_600_000 });
      await a.fill(100);
      await cluster.clock.advance(3_000);
      await cluster.start('b', { follow: a.url });
      await cluster.clock.advance(100);
      await cluster.expectArchive({ keyCount: 100, gapCount: 0 });
    });

    it('has the former primary close the gap that its successor had to leave', async () => {
      const a = await startPrimary();
      cluster.objectStore.fault = 'refusing';
      await a.fill(100);
      await cluster.clock.advance(3_000);
      const b = await cluster.start('b', { follow: a.url });
      await cluster.clock.advance(1_000);
      a.losePower();
      cluster.objectStore.fault = undefined;
      await cluster.clock.advance(4_000);
      await cluster.promote(b);
      await cluster.untilArchived(b);
      await cluster.expectArchive({ keyCount: 100, gapCount: 1 });

      await a.start();
      await cluster.until(() => statusOf(b).gapCount === 0);
      await cluster.expectArchive({ keyCount: 100, gapCount: 0 });
      const position = (await cluster.catalog()).history.positionOf(51);
      expect(await cluster.restoredKeys({ kind: 'position', position })).to.have.length(50);
    });

    it('leaves the tail of a primary that was cut off out of the history', async () => {
      const a = await startPrimary();
      const b = await cluster.start('b', { follow: a.url });
      await cluster.expectWritten(a, 'kept');
      await cluster.untilCaughtUp(b, a);
      cluster.network.partition(a.url, b.url);
      await cluster.expectWritten(a, 'lost');
      await cluster.clock.advance(4_000);
      expect(await cluster.restoredKeys()).to.deep.equal(['kept', 'lost']);

      await cluster.promote(b);
      await cluster.expectWritten(b, 'new');
      await cluster.untilArchived(b);
      expect(await cluster.restoredKeys()).to.deep.equal(['kept', 'new']);
      await cluster.expectArchive({ keyCount: 2, gapCount: 0 });
      cluster.heal();
      await cluster.untilCaughtUp(a, b);
      cluster.objectStore.requests.length = 0;
      await cluster.clock.advance(10_000);
      const requests = cluster.objectStore.requests.filter(({ name }) => !name.includes('/probe-'));
      expect(requests.filter(({ caller, method }) => caller === 'a' && method !== 'get')).to.deep.equal([]);
    });

    it('archives nothing that an automatic failover can discard', async () => {
      const a = await startPrimary({}, { usesArbiter: true });
      const b = await cluster.start('b', { follow: a.url }, { usesArbiter: true });
      await cluster.untilHealed(a, b);
      await cluster.expectWritten(a, 'kept');
      cluster.isolate(a);
      void a.put('lost', 'v').catch(() => {});
      await cluster.clock.advance(1_500);
      expect(a.get('lost')).to.equal('v');
      expect(await cluster.restoredKeys()).to.deep.equal(['kept']);

      await cluster.untilWritesAreBack(b);
      await cluster.untilArchived(b);
      expect(await cluster.restoredKeys()).to.deep.equal(['after', 'kept']);
    });
  });

  describe('on a copy of a data directory', () => {
    async function copyOf(original: Machine): Promise<Machine> {
      await original.stop();
      const copy = cluster.machine('copy');
      copy.archive = {};
      copy.mount(original.image(), { fileMark: 'copy' });
      await cluster.clock.advance(100);
      return copy;
    }

    it('refuses to mix its writes with those that it lacks, until it begins an epoch', async () => {
      const a = await startPrimary();
      const copy = await copyOf(a);
      await a.start();
      await cluster.expectWritten(a, 'original');
      await a.stop();
      await copy.start();
      await copy.fill(3);
      await cluster.clock.advance(3_000);
      expect(statusOf(copy).error).to.contain('has writes of epoch 1 that this node lacks');
      expect(await cluster.restoredKeys()).to.deep.equal(['original']);

      await cluster.promote(copy, { force: true });
      await cluster.untilArchived(copy);
      expect(await cluster.restoredKeys()).to.deep.equal(['key0', 'key1', 'key2']);
    });

    it('archives nothing beside an original that is idle', async () => {
      const a = await startPrimary();
      const copy = await copyOf(a);
      cluster.network.partition(a.url, copy.url);
      await copy.start();
      await copy.fill(3);
      await a.start();
      await cluster.clock.advance(5_000);
      expect(statusOf(copy).error).to.contain(
        'is in use by the node whose data directory this node has copied',
      );
      expect(await cluster.restoredKeys()).to.deep.equal([]);
    });

    it('goes on without a gap once the original has been silent for long enough', async () => {
      const copy = await copyOf(await startPrimary());
      copy.archive = { intervalMs: 10_000 };
      await copy.start();
      await copy.fill(3);
      await cluster.clock.advance(14 * 60_000);
      expect(statusOf(copy).error).to.contain('this data directory is a copy');
      expect(await cluster.restoredKeys()).to.deep.equal([]);
      await cluster.clock.advance(2 * 60_000);
      await cluster.expectArchive({ keyCount: 3, gapCount: 0 });
    });
  });
});
