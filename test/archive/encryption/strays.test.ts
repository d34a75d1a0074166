import { expect } from 'chai';
import { correctionName, epochsFolder, logFolder } from '../../../lib/archive/format/object-names.ts';
import { findCatalog, loadCatalogs } from '../../../lib/archive/load-catalog.ts';
import { planRestore } from '../../../lib/archive/restore-plan.ts';
import { describeContent, faultsOf, summarize } from '../../../lib/cli/archive/catalog-summary.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { ArchivedLog, signal } from '../archived-log.ts';
import { FIRST, SECOND, idOf, withKeys } from './test-keys.ts';

describe('an archive with objects of an unknown key', () => {
  let log: ArchivedLog;
  let store: MemoryObjectStore;

  /** Moves the objects that `log` has archived since the last call into the store, once under each of these keys. */
  async function storeUnder(...keys: readonly (string | undefined)[]): Promise<void> {
    for (const key of keys) {
      const own = new MemoryObjectStore();
      const writer = key === undefined ? own : withKeys(own, key);
      for (const [name, body] of log.store.objects) await writer.put(name, body, signal);
      for (const [name, body] of own.objects) store.objects.set(name, body);
    }
    log.store.objects.clear();
  }

  /** Stores a snapshot under the known key, except for one part, which is left to the next `storeUnder`. */
  async function archiveAllButPart(lsn: number): Promise<void> {
    const [part] = (await log.putSnapshot(lsn)) as [string];
    const body = log.store.objects.get(part)!;
    log.store.objects.delete(part);
    await storeUnder(SECOND);
    log.store.objects.set(part, body);
  }

  const catalog = () => findCatalog(withKeys(store, SECOND), { signal });
  const NEEDS_FIRST = `needs the key with the id ${idOf(FIRST)}`;

  beforeEach(async () => {
    log = new ArchivedLog();
    store = new MemoryObjectStore();
    log.writeThrough(30);
    await log.putSnapshot(10);
    log.putLog(11, 15);
    log.putLog(16, 20);
    log.putMark(20, 20_500);
    await storeUnder(FIRST, SECOND);
  });

  const STRAYS: Record<string, () => unknown> = {
    'copies of readable objects': () => {},
    'history that has expired': async () => [
      await log.putSnapshot(3),
      log.putLog(4, 10),
      log.putMark(5, 5_500),
    ],
    'log objects that were joined': () => [log.putLog(11, 12), log.putLog(13, 18)],
    'a snapshot that was thinned out': () => log.putSnapshot(17),
  };
  for (const [strays, archive] of Object.entries(STRAYS)) {
    it(`is read, written and cleaned beside ${strays}`, async () => {
      await archive();
      await storeUnder(FIRST);
      const found = await catalog();
      expect([planRestore(found).throughLsn, faultsOf(summarize(found))]).to.deep.equal([20, []]);
      const opened = withKeys(store, SECOND);
      expect(await opened.list(logFolder(log.clusterId), signal)).to.have.length(2);
      const name = log.putLog(21, 22);
      await opened.put(name, log.store.objects.get(name)!, signal);
      await opened.delete(name, signal);
    });
  }

  it('is read beside the log that a failover has abandoned', async () => {
    log.putLog(21, 30);
    await storeUnder(FIRST);
    log.beginEpoch(2, 20);
    log.putLog(21, 21);
    await storeUnder(SECOND);
    expect(planRestore(await catalog()).throughLsn).to.equal(21);
  });

  it('is read beside the expired log of an earlier epoch', async () => {
    log.putLog(21, 30);
    await storeUnder(FIRST);
    log.beginEpoch(2);
    await log.putSnapshot(31);
    await storeUnder(SECOND);
    expect(planRestore(await catalog()).throughLsn).to.equal(31);
  });

  const LATER: Record<string, () => unknown> = {
    'later writes': () => log.putLog(18, 21),
    'a later snapshot': () => log.putSnapshot(25),
    'a part of the latest snapshot': () => archiveAllButPart(25),
    'a correction of the clock': () => {
      const name = correctionName(log.clusterId, log.history.current!, { number: 1, fromMs: 9, aheadMs: 5 });
      log.store.objects.set(name, Buffer.alloc(0));
    },
    'a mark of later writes': () => log.putMark(25, 25_500),
    'a later epoch': () => log.beginEpoch(2, 15),
    'the log of a later epoch, within the LSNs of the earlier one': async () => {
      log.beginEpoch(2, 15);
      await storeUnder(SECOND);
      log.putLog(16, 16);
    },
  };
  for (const [later, archive] of Object.entries(LATER)) {
    it(`needs the key of ${later}`, async () => {
      await archive();
      await storeUnder(FIRST);
      expect((await rejectionOf(catalog())).message).to.include(NEEDS_FIRST);
      const listing = withKeys(store, SECOND).list(`${log.clusterId}/`, signal);
      expect(await rejectionOf(listing)).to.include({ code: 'archive-key-needed' });
    });
  }

  it('does not hide a later epoch from a listing of the epochs', async () => {
    log.beginEpoch(2);
    await storeUnder(FIRST);
    const listing = withKeys(store, SECOND).list(epochsFolder(log.clusterId), signal);
    expect(await rejectionOf(listing)).to.include({ code: 'archive-key-needed' });
  });

  const HALVES: Record<string, () => Promise<unknown>> = {
    'the snapshot before readable log': async () => {
      log.putLog(4, 10);
      await storeUnder(SECOND);
      await log.putSnapshot(3);
    },
    'a part of a readable snapshot': () => archiveAllButPart(3),
    'the log between readable snapshots': async () => {
      await log.putSnapshot(3);
      await storeUnder(SECOND);
      log.putLog(4, 10);
    },
  };
  for (const [half, archive] of Object.entries(HALVES)) {
    it(`restores its last write without ${half}, names the key for an earlier one, and deletes nothing`, async () => {
      await archive();
      await storeUnder(FIRST);
      const found = await catalog();
      expect(planRestore(found).throughLsn).to.equal(20);
      expect(() => planRestore(found, log.position(5))).to.throw(NEEDS_FIRST);
      const deletion = withKeys(store, SECOND).delete(found.log[0]!.name, signal);
      expect((await rejectionOf(deletion)).message).to.include(NEEDS_FIRST);
    });
  }

  it('is read without a key file if it is complete in plain text, but gets no more of that', async () => {
    store.objects.clear();
    log = new ArchivedLog();
    log.writeThrough(20);
    await log.putSnapshot(10);
    await storeUnder(undefined);
    await log.putSnapshot(3);
    await storeUnder(FIRST);
    const opened = withKeys(store);
    expect(planRestore(await findCatalog(opened, { signal })).throughLsn).to.equal(10);
    const upload = opened.put(log.putLog(11, 12), Buffer.alloc(1), signal);
    expect((await rejectionOf(upload)).message).to.include(NEEDS_FIRST);
  });

  it('is not called empty or damaged in a list of clusters', async () => {
    log = new ArchivedLog(undefined, 'e'.repeat(32));
    await log.putSnapshot(1);
    await storeUnder(FIRST);
    const line = (await rejectionOf(catalog())).message.split('\n').find((each) => each.includes('eeee'));
    expect(line)
      .to.include(NEEDS_FIRST)
      .and.not.match(/nothing|0 keys|damaged/);
    const summary = summarize((await loadCatalogs(withKeys(store, SECOND), { signal }))[1]!);
    const lines = [
      describeContent({ ...summary, keyCount: 0, uncountedOperations: 0 }),
      ...faultsOf(summary),
    ];
    expect(lines.join())
      .to.include(NEEDS_FIRST)
      .and.not.match(/nothing|0 keys|0 snapshots/);
  });
});
