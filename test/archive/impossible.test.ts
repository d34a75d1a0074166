/**
 * Failures that users of other archiving tools have reported. Each test has the name of one, and shows with
 * whole nodes that it does not happen here.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import type { Catalog } from '../../lib/archive/catalog.ts';
import { parseListing } from '../../lib/archive/format/object-names.ts';
import { findCatalog } from '../../lib/archive/load-catalog.ts';
import { restoreArchive } from '../../lib/archive/restore/restore-archive.ts';
import { DirectoryObjectStore } from '../../lib/archive/stores/directory-object-store.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { eventually, TestCluster } from '../support/cluster.ts';
import { testEpoch } from '../support/log-writer.ts';
import type { Machine } from '../support/memory-cluster.ts';
import { atTime, NEVER_ABORTED, restoreInMemory } from './restore-in-memory.ts';
import { CLUSTER_ID, HOUR_MS, ScriptedPrimary } from './retention/scripted-primary.ts';
import { ArchivedCluster, SHORT_LOG, statusOf } from './upload/archived-cluster.ts';

/** With this retention, a snapshot is due every two seconds, and the grace is two seconds. */
const SHORT_RETENTION = { retentionMs: 14_000, intervalMs: 500 };

describe('an archive never has', () => {
  let cluster: ArchivedCluster;

  beforeEach(() => {
    cluster = new ArchivedCluster();
  });

  afterEach(() => cluster.stopAll());

  /** The keys that were written so far, each with a time between its write and the next. */
  type Writes = { readonly key: string; readonly afterMs: number }[];

  async function writeEachSecond(primary: Machine, count: number, writes: Writes): Promise<void> {
    for (let index = 0; index < count; index += 1) {
      const key = `key${String(writes.length).padStart(3, '0')}`;
      await cluster.expectWritten(primary, key);
      writes.push({ key, afterMs: cluster.clock.wallMs() + 500 });
      await cluster.clock.advance(1_000);
    }
  }

  function keysAt(writes: Writes, wallMs: number): string[] {
    return writes.filter(({ afterMs }) => afterMs <= wallMs).map(({ key }) => key);
  }

  it("covered times that can't be restored (litestream#771, #1084)", async () => {
    const a = await cluster.start('a', {}, SHORT_RETENTION);
    const b = await cluster.start('b', { follow: a.url }, SHORT_RETENTION);
    const writes: Writes = [];
    await writeEachSecond(a, 15, writes);
    await cluster.promote(b);
    await writeEachSecond(b, 8, writes);
    await cluster.clock.advance(2_000);

    const { spans } = await cluster.catalog();
    expect(spans).to.have.length(1);
    const covered = writes.filter(
      ({ afterMs }) => spans[0]!.fromMs <= afterMs && afterMs <= spans[0]!.throughMs,
    );
    expect(covered.length).to.be.within(12, writes.length - 3);
    for (const { afterMs } of covered) {
      expect(await cluster.restoredKeys(atTime(afterMs))).to.deep.equal(keysAt(writes, afterMs));
    }
  });

  it('retention that deletes under a restore (litestream#1270)', async () => {
    const a = await cluster.start('a', {}, SHORT_RETENTION);
    const writes: Writes = [];
    await writeEachSecond(a, 18, writes);
    const catalog = await cluster.catalog();
    const [oldest] = catalog.snapshots;
    const { afterMs } = writes.find((write) => write.afterMs >= oldest!.fromMs)!;

    // The restore has its plan. It reads only after its snapshot has expired.
    while (cluster.objectStore.objects.has(oldest!.name)) await writeEachSecond(a, 1, writes);
    const restored = await restoreInMemory(cluster.objectStore, catalog, atTime(afterMs));
    expect([...restored.keys()]).to.deep.equal(keysAt(writes, afterMs));

    await writeEachSecond(a, 6, writes);
    expect(cluster.objectStore.names(oldest!.name.replace('manifest', ''))).to.deep.equal([]);
  });

  it('retention that deletes the newest snapshot by sorting names (wal-g#636)', async () => {
    // The newest snapshot has the earliest time, and a name that sorts first.
    const old = (await ScriptedPrimary.found()).successor(testEpoch(999_999));
    await old.snapshot();
    const primary = old.successor({ number: 1_000_000, id: '0'.repeat(31) + '1' });
    primary.clock.jumpWall(-HOUR_MS);
    const newest = await primary.snapshot();

    const pass = primary.cleaner({ sizeBytesMax: 1 });
    await pass();
    await pass();
    expect(primary.store.names(`${CLUSTER_ID}/snapshots/`)).to.have.members(newest);
    await primary.expectRestorable();
  });

  it('a gap that is passed in silence (litestream#1515, wal-g#1869)', async () => {
    const a = await cluster.start('a');
    const writes: Writes = [];
    await writeEachSecond(a, 5, writes);
    await a.stop();
    cluster.objectStore.objects.delete((await cluster.catalog()).log.at(-2)!.name);

    expect((await cluster.catalog()).gaps).to.have.length(1);
    expect(await cluster.restoredKeys().catch(String)).to.include('lacks the log right after');
    const inGap = atTime(writes.at(-1)!.afterMs);
    expect(await cluster.restoredKeys(inGap).catch(String)).to.include('has a gap at');
  });

  it('two primaries mixed (pgbackrest#420)', async () => {
    const a = await cluster.start('a', {}, SHORT_RETENTION);
    const b = await cluster.start('b', { follow: a.url }, SHORT_RETENTION);
    const writes: Writes = [];
    await writeEachSecond(a, 2, writes);
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(4_000);
    await cluster.promote(b);

    // For longer than the retention, both write the same LSNs, take snapshots and reach the store.
    for (let second = 0; second < 20; second += 1) {
      await a.fill(3, `lost${second}-`);
      await writeEachSecond(b, 1, writes);
    }
    await cluster.untilArchived(b);
    expect(await cluster.restoredKeys()).to.deep.equal(writes.map(({ key }) => key));
    const { afterMs } = writes.at(-12)!;
    expect(await cluster.restoredKeys(atTime(afterMs))).to.deep.equal(keysAt(writes, afterMs));
    expect(statusOf(a).error).to.include('another primary has archived epoch 2');
    expect(statusOf(b)).to.include({ error: null, gapCount: 0 });
  });

  it('one bad object that blocks archiving until the disk is full (pgbackrest#2629)', async () => {
    const a = await cluster.start('a', { retention: { ...SHORT_LOG.retention, bytesMax: 1 << 30 } });
    await cluster.untilArchived(a);
    cluster.objectStore.faultOf = ({ name }) => {
      const [object] = parseListing([{ name, sizeBytes: 0 }]);
      return object?.kind === 'log' && object.firstLsn <= 10 ? 'refusing' : undefined;
    };
    await a.fill(200, 'key', 1_000);
    await cluster.untilArchived(a);
    await a.fill(100, 'later');
    await cluster.untilArchived(a);
    await cluster.clock.advance(3_000);

    expect(a.node.report.status().log.bytes).to.be.below(50_000);
    await cluster.expectArchive({ keyCount: 300, gapCount: 1 });
    expect(statusOf(a)).to.include({ gapCount: 1, error: null });
  });

  it('requests that cost money while nothing happens (litestream#1171)', async () => {
    const a = await cluster.start('a', { scrubIntervalMs: 24 * HOUR_MS }, { intervalMs: 10_000 });
    await a.fill(10);
    await cluster.clock.advance(HOUR_MS / 4);
    cluster.objectStore.requests.length = 0;
    await cluster.clock.advance(HOUR_MS / 2);

    // Every ten minutes, the node writes a mark, probes the store and audits the archive.
    const [mark, probe, audit] = [
      ['put', 'get'],
      ['put', 'get', 'list', 'delete'],
      ['list', 'get', 'get'],
    ];
    const expected = [...mark, ...probe, ...audit].flatMap((method) => [method, method, method]);
    expect(cluster.objectStore.requests.map(({ method }) => method)).to.have.members(expected);
    expect(statusOf(a)).to.include({ ageMs: 0, error: null });
  });

  describe('after a restored cluster has used the same URL', () => {
    const environment = createRealEnvironment();
    let processes: TestCluster;
    let store: DirectoryObjectStore;
    let original: Catalog;
    let restoredId: string;

    before(async () => {
      processes = await TestCluster.create();
      const archivePath = join(processes.directory, 'archive');
      store = new DirectoryObjectStore(environment, archivePath);
      const source = new ArchivedCluster();
      const a = await source.start('a');
      await source.expectWritten(a, 'before');
      await source.untilArchived(a);
      await a.stop();
      for (const [name, body] of source.objectStore.objects) await store.put(name, body, NEVER_ABORTED);
      original = await findCatalog(store, { signal: NEVER_ABORTED });

      const path = join(processes.directory, 'restored');
      const options = { store, catalog: original, path, environment, logger: SILENT_LOGGER };
      restoredId = (await restoreArchive({ ...options, signal: NEVER_ABORTED })).clusterId;
      const node = await processes.start('restored', { archive: pathToFileURL(archivePath).href });
      await node.set('after', 'v');
      await eventually(async () => (await node.status()).archive?.position != null);
      await node.stop();
    });

    after(async () => {
      await environment.transport.close();
      await processes.dispose();
    });

    it('nothing uploaded (litestream#781)', async () => {
      const catalog = await findCatalog(store, { cluster: restoredId, signal: NEVER_ABORTED });
      expect([...(await restoreInMemory(store, catalog)).keys()]).to.have.members(['before', 'after']);
    });

    it('a test restore mixed with its original (pgbackrest#1616)', async () => {
      const catalog = await findCatalog(store, { cluster: original.clusterId, signal: NEVER_ABORTED });
      expect(catalog.objects).to.deep.equal(original.objects);
      expect(await findCatalog(store, { signal: NEVER_ABORTED }).catch(String)).to.include('--cluster ID');
    });
  });
});
