import { expect } from 'chai';
import { epochName } from '../../lib/archive/format/object-names.ts';
import { findCatalog, loadCatalog, loadCatalogs } from '../../lib/archive/load-catalog.ts';
import { planRestore } from '../../lib/archive/restore-plan.ts';
import { testEpoch } from '../support/log-writer.ts';
import { MemoryObjectStore } from '../support/memory-object-store.ts';
import { ArchivedLog, failureOf, put, signal, time } from './archived-log.ts';

describe("an archive's catalog", () => {
  let log: ArchivedLog;
  let firstSnapshot: string[];
  beforeEach(async () => {
    log = new ArchivedLog();
    log.writeThrough(40);
    firstSnapshot = await log.putSnapshot(5);
    log.putLog(1, 10);
  });

  /** Returns each span as its LSNs and its times. */
  async function spans(): Promise<number[][]> {
    return (await log.catalog()).spans.map((each) => [
      each.fromLsn,
      each.throughLsn,
      each.fromMs,
      each.throughMs,
    ]);
  }

  it('offers the millisecond of the last frame only once a mark says that it is complete', async () => {
    expect(await spans()).to.eql([[5, 10, 5_000, 9_999]]);
    log.putMark(10, 10_500);
    expect(await spans()).to.eql([[5, 10, 5_000, 10_500]]);
  });

  it('offers the position of a lone snapshot, but no time', async () => {
    await log.putSnapshot(20);
    const catalog = await log.catalog();
    expect(planRestore(catalog)).to.deep.include({ throughLsn: 20, log: [] });
    expect(() => planRestore(catalog, time(20_000))).to.throw('the archive ends before');
  });

  it('plans with the last snapshot before the moment, and the fewest log objects', async () => {
    for (const first of [11, 16, 21, 26, 31]) log.putLog(first, first + 4);
    const joined = log.putLog(11, 25);
    await log.putSnapshot(12);
    await log.putSnapshot(30);
    for (const moment of [time(23_500), log.position(23)]) {
      const plan = planRestore(await log.catalog(), moment);
      expect([plan.snapshot.lsn, ...plan.log.map(({ name }) => name)]).to.eql([12, joined]);
    }
  });

  it('shows a gap, and says why a moment can not be restored', async () => {
    await log.putSnapshot(25);
    log.putLog(21, 30);
    const catalog = await log.catalog();
    expect(catalog.gaps).to.eql([{ afterLsn: 10, afterMs: 9_999, beforeLsn: 25, beforeMs: 25_000 }]);
    expect(() => planRestore(catalog, time(4_999))).to.throw(
      'does not reach back to 1970-01-01T00:00:04.999Z',
    );
    expect(() => planRestore(catalog, log.position(22))).to.throw(/gap at 1.0001-22.*1.0001-25 to 1.0001-30/);
    expect(() => planRestore(catalog, time(30_000))).to.throw('ends before');
  });

  for (const [evidence, add] of Object.entries({
    'log object': () => log.putLog(21, 30),
    mark: () => log.putMark(20, 20_500),
  })) {
    it(`refuses to call the end of a span the latest if a ${evidence} lies beyond a hole`, async () => {
      add();
      const catalog = await log.catalog();
      expect(catalog.gaps).to.eql([{ afterLsn: 10, afterMs: 9_999, beforeLsn: null, beforeMs: null }]);
      expect(() => planRestore(catalog)).to.throw('lacks the log right after 1.0001-10');
    });
  }

  it('counts no frame, snapshot or mark of a dead branch', async () => {
    log.putLog(11, 40);
    await log.putSnapshot(16);
    log.putMark(15, 90_000);
    const lost = log.position(17);
    log.beginEpoch(2, 15);
    log.writeThrough(18);
    log.putLog(16, 18);
    expect(await spans()).to.eql([[5, 18, 5_000, 17_999]]);
    const catalog = await log.catalog();
    expect(catalog.snapshots.map(({ lsn }) => lsn)).to.eql([5]);
    expect(planRestore(catalog, time(17_000)).throughLsn).to.equal(18);
    expect(() => planRestore(catalog, lost)).to.throw("1.0001-17 is not in the archive's history");
  });

  it('does not take a snapshot for a time before its frames, though a clock was set back', async () => {
    log.write([put('early', 'again')], 7_000);
    log.putLog(11, 41);
    await log.putSnapshot(41, { wallMs: 7_000 });
    expect(planRestore(await log.catalog(), time(8_000)).snapshot.lsn).to.equal(5);
  });

  for (const [fault, spoil] of Object.entries({
    'a missing part': (names: string[]) => (log.store.objects.delete(names[0]!), names[0]),
    'a truncated part': (names: string[]) => (log.store.objects.set(names[1]!, Buffer.alloc(1)), names[1]),
    'a damaged manifest': (names: string[]) => (log.damage(names.at(-1)!), names.at(-1)),
  })) {
    it(`offers nothing of a snapshot with ${fault}, and names the object`, async () => {
      const name = spoil(firstSnapshot);
      const catalog = await log.catalog();
      expect(catalog.spans).to.eql([]);
      expect(catalog.problems.map((problem) => problem.name)).to.eql([name]);
      expect(() => planRestore(catalog)).to.throw(name);
    });
  }

  it("does not go back to an older line when the latest epoch's object is lost", async () => {
    log.beginEpoch(2, 8);
    log.putLog(9, 9);
    const name = epochName(log.clusterId, testEpoch(2));
    log.store.objects.delete(name);
    expect(await failureOf(log.catalog())).to.equal(
      `archive-damaged: the archive's object ${name} is missing`,
    );
    await log.putSnapshot(9);
    expect((await log.catalog()).history.epochs).to.eql(log.history.epochs);
  });

  it('follows the epoch that wrote last if two have one number, and names the other', async () => {
    const rival = { number: 2, id: 'f'.repeat(32) };
    log.beginEpoch(2, 10, rival);
    log.putLog(11, 11);
    log.beginEpoch(2, 10);
    log.writeThrough(12);
    log.putLog(11, 12);
    const { history, rivalEpochs } = await log.catalog();
    expect([history.epochs, rivalEpochs]).to.eql([log.history.epochs, [rival]]);
  });

  it('fetches no manifest that an earlier catalog has', async () => {
    const { manifests, history } = await log.catalog();
    const getCount = log.store.requestCount('get');
    const again = await loadCatalog(log.store, log.clusterId, { signal, manifests, history });
    expect([again.snapshots.length, log.store.requestCount('get')]).to.eql([1, getCount]);
  });

  describe('among several clusters', () => {
    let other: ArchivedLog;
    beforeEach(async () => {
      other = new ArchivedLog(log.store, 'd'.repeat(32));
      other.writeThrough(20);
      await other.putSnapshot(8);
      other.putLog(9, 20);
    });

    it('is the one that is named, or the only one that has the position', async () => {
      expect(await findCatalog(log.store, { signal, cluster: 'dd' })).to.include({
        clusterId: other.clusterId,
      });
      const moment = other.position(15);
      expect(await findCatalog(log.store, { signal, moment })).to.include({ clusterId: other.clusterId });
    });

    it('is not chosen by a time, because the cluster that is meant may have died before it', async () => {
      const failure = await failureOf(findCatalog(log.store, { signal, moment: time(15_000) }));
      expect(failure).to.contain('--cluster ID');
    });

    it('is listed beside a cluster whose folder is half deleted', async () => {
      for (const name of log.store.objects.keys()) {
        if (name.startsWith(log.clusterId) && !name.includes('/log/')) log.store.objects.delete(name);
      }
      const [broken, sound] = await loadCatalogs(log.store, { signal });
      const name = epochName(log.clusterId, testEpoch(1));
      expect(broken).to.deep.include({ clusterId: log.clusterId, spans: [], rivalEpochs: [] });
      expect(broken!.problems).to.eql([{ name, message: `the archive's object ${name} is missing` }]);
      expect(sound!.spans).to.have.length(1);
    });

    it('is never guessed, not even if one of them has a gap at the moment', async () => {
      log.putLog(21, 30);
      for (const moment of [undefined, time(9_000), time(15_000), other.position(15)]) {
        const failure = await failureOf(findCatalog(log.store, { signal, moment }));
        expect(failure).to.contain('--cluster ID').and.contain(log.clusterId).and.contain(other.clusterId);
      }
    });

    it('is not found in an empty store', async () => {
      const failure = await failureOf(findCatalog(new MemoryObjectStore(), { signal }));
      expect(failure).to.equal('not-archived: memory://archive holds no archive');
    });
  });
});
