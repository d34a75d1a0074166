import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { partName } from '../../../lib/archive/format/object-names.ts';
import { testEpoch } from '../../support/log-writer.ts';
import { atTime } from '../restore-in-memory.ts';
import { CLUSTER_ID, DAY_MS, flipLastByte, HOUR_MS, ScriptedPrimary } from './scripted-primary.ts';

describe('ArchiveCleaner', () => {
  let primary: ScriptedPrimary;

  beforeEach(async () => {
    primary = await ScriptedPrimary.found();
  });

  const has = (name: string): boolean => primary.store.objects.has(name);
  const logNames = (): string[] => primary.store.names(`${CLUSTER_ID}/log/`);
  const snapshotLsns = async (): Promise<number[]> => (await primary.snapshots()).map(({ lsn }) => lsn);

  /** Makes two passes, waits for the grace, and makes a third. Returns the last one's result. */
  async function cleanUp(pass = primary.cleaner()): ReturnType<typeof pass> {
    await pass();
    await pass();
    await primary.clock.advance(HOUR_MS);
    return await pass();
  }

  describe('by age', () => {
    it('keeps the snapshot that serves the beginning of the retention, and nothing before it', async () => {
      await primary.work(10);
      const { catalog, problem } = await cleanUp();

      expect(problem).to.equal(undefined);
      expect(catalog.spans.map(({ fromLsn }) => fromLsn)).to.deep.equal([1 + 3 * 24]);
      expect(catalog.log[0]!.firstLsn).to.equal(2 + 3 * 24);
      expect(catalog.sizeBytes).to.equal(primary.store.sizeBytes);
      await primary.expectRestorable(atTime(primary.clock.wallMs() - 7 * DAY_MS));
    });

    it('stops offering an expired snapshot at once, and deletes its parts only after the grace', async () => {
      const [first] = await primary.snapshots();
      await primary.work(9);
      const pass = primary.cleaner();
      await pass();
      expect(has(first!.name)).to.equal(false);

      await primary.clock.advance(HOUR_MS - 1);
      await pass();
      expect(has(partName(CLUSTER_ID, first!, 0))).to.equal(true);
      await primary.clock.advance(1);
      await pass();
      expect(has(partName(CLUSTER_ID, first!, 0))).to.equal(false);
    });

    it('keeps the earlier snapshot if the base is damaged, and names the damaged part', async () => {
      await primary.work(9);
      const [, earlier, base] = await primary.snapshots();
      const part = partName(CLUSTER_ID, base!, 1);
      flipLastByte(primary.store, part);

      const { problem } = await cleanUp();
      expect(problem).to.include(`${part} is damaged`);
      expect((await snapshotLsns())[0]).to.equal(earlier!.lsn);
      await primary.expectRestorable(primary.positionOf(earlier!.lsn + 1));
    });

    it('reports damage until an operator has put the objects back', async () => {
      await primary.work(9);
      const part = partName(CLUSTER_ID, (await primary.snapshots())[2]!, 0);
      const names = [part, primary.write()];
      primary.write();
      await primary.clock.advance(HOUR_MS);
      for (const name of names) flipLastByte(primary.store, name);
      const pass = primary.cleaner();
      for (const name of names.toReversed()) {
        expect((await cleanUp(pass)).problem).to.include(name);
        flipLastByte(primary.store, name);
      }
      expect((await pass()).problem).to.equal(undefined);
    });

    it('deletes nothing while the base can not be read', async () => {
      await primary.work(9);
      primary.store.faultOf = ({ name }) => (name.includes('/part-') ? 'refusing' : undefined);
      const failure = await primary.cleaner()().catch(String);
      expect(failure).to.include('refusing');
      expect(primary.store.requestCount('delete')).to.equal(0);
    });

    it('keeps most of the history for a day after the clock has jumped a year ahead', async () => {
      await primary.work(7);
      const before = await snapshotLsns();
      primary.clock.jumpWall(365 * DAY_MS);
      primary.write();
      await primary.snapshot();
      await cleanUp();
      expect((await snapshotLsns()).slice(0, -1)).to.deep.equal(before.slice(1));

      await primary.work(1);
      await cleanUp();
      expect((await snapshotLsns())[0]).to.equal(before.at(-1));
    });

    it('goes on after a clock that was a year ahead has been corrected', async () => {
      primary.clock.jumpWall(365 * DAY_MS);
      primary.write();
      await primary.snapshot();
      primary.clock.jumpWall(-365 * DAY_MS);
      await primary.work(9);
      const { catalog } = await cleanUp();
      expect(catalog.snapshots[0]!.lsn).to.equal(2 + 2 * 24);
      await primary.expectRestorable();
    });

    it('leaves other clusters, unknown objects and epochs alone', async () => {
      const others = primary.store.names().map((name) => name.replace(CLUSTER_ID, 'd'.repeat(32)));
      const kept = [...others, `${CLUSTER_ID}/log/notes.txt`];
      for (const name of kept) primary.store.objects.set(name, Buffer.from('kept'));
      primary = primary.successor(testEpoch(2));
      await primary.work(9);
      await cleanUp();
      expect(primary.store.names()).to.include.members(kept);
      expect(primary.store.names(`${CLUSTER_ID}/epochs/`)).to.have.length(2);
    });

    it('goes on past an object that the store refuses to delete, and reports it', async () => {
      await primary.work(9);
      const [locked] = logNames();
      primary.store.faultOf = ({ name }) => (name === locked ? 'refusing' : undefined);
      const { catalog, problem } = await cleanUp();
      expect(problem).to.include(locked);
      expect(catalog.log.slice(0, 2).map(({ firstLsn }) => firstLsn)).to.deep.equal([1, 2 + 2 * 24]);
    });
  });

  describe('with several primaries', () => {
    it('keeps a dead branch for as long as the failover is within the retention', async () => {
      const dead = [primary.write(), ...(await primary.snapshot())];
      await primary.clock.advance(30 * DAY_MS);
      primary = primary.successor(testEpoch(2), 1);
      await primary.work(7);
      await cleanUp();
      expect(dead.filter(has)).to.deep.equal(dead);

      await primary.work(1);
      await cleanUp();
      expect(dead.filter(has)).to.deep.equal([]);
    });

    it('never takes the snapshot of a dead branch for the base', async () => {
      const old = primary;
      primary = old.successor(testEpoch(2));
      await old.work(9);
      primary.mark();
      await cleanUp();
      expect(await snapshotLsns()).to.deep.equal([1]);
      await primary.expectRestorable();
    });

    for (const [what, rival] of [
      ['a later epoch', testEpoch(3)],
      ['another epoch with its number', { number: 2, id: 'f'.repeat(32) }],
    ] as const) {
      it(`changes nothing in an archive that has ${what}, and says why`, async () => {
        primary.successor(rival);
        primary = primary.successor(testEpoch(2));
        await primary.work(9);
        const names = primary.store.names();
        const { problem } = await cleanUp();
        expect(problem).to.include(`another primary has archived epoch ${rival.number}`);
        expect(primary.store.names()).to.deep.equal(names);
      });
    }
  });

  describe('leftovers', () => {
    it('deletes the parts of failed snapshots, but not those of the one that may be under way', async () => {
      primary.write();
      const failed = await primary.snapshot({ isFinished: false });
      primary.write();
      const underWay = await primary.snapshot({ isFinished: false });
      await cleanUp();
      expect([...failed, ...underWay].filter(has)).to.deep.equal(underWay);
    });

    it('deletes nothing on the word of one listing, even above the size bound', async () => {
      const [first] = await primary.snapshots();
      const manifest = primary.store.objects.get(first!.name)!;
      primary.write();
      await primary.snapshot({ isFinished: false });
      const pass = primary.cleaner({ sizeBytesMax: 1 });

      primary.store.objects.delete(first!.name);
      await pass();
      primary.store.objects.set(first!.name, manifest);
      await pass();
      await primary.expectRestorable();
    });

    it('keeps the last mark before a gap, and one mark for each hour of the last day', async () => {
      await primary.clock.advance(1_000);
      const beforeGap = primary.mark();
      primary.store.objects.delete(primary.write());
      await primary.snapshot();
      for (let count = 0; count < 3 * 24 * 4; count += 1) {
        await primary.clock.advance(HOUR_MS / 4);
        primary.mark();
      }
      const { spans } = await primary.catalog();
      const { catalog } = await cleanUp();
      expect(catalog.spans).to.deep.equal(spans);
      expect(has(beforeGap)).to.equal(true);
      expect(catalog.marks.length).to.be.within(24, 28);
    });
  });

  describe('joining', () => {
    /** Writes within one hour, and lets that hour end. Returns the names of the objects. */
    async function writeAnHour(count: number, value?: string): Promise<string[]> {
      await primary.clock.advance(HOUR_MS - (primary.clock.wallMs() % HOUR_MS));
      const names: string[] = [];
      for (let index = 0; index < count; index += 1) {
        names.push(primary.write(undefined, value));
        await primary.clock.advance(10_000);
      }
      await primary.clock.advance(HOUR_MS);
      return names;
    }

    it('joins the objects of an hour into one, and loses no moment', async () => {
      await writeAnHour(360);
      const { spans, log } = await primary.catalog();
      const { catalog } = await cleanUp();
      expect(logNames()).to.have.length(2);
      expect(catalog.spans).to.deep.equal(spans);
      await primary.expectRestorable(atTime(log[100]!.wallMs));
      await primary.expectRestorable(atTime(log[100]!.wallMs - 1));
    });

    it('leaves the current hour alone', async () => {
      for (let count = 0; count < 5; count += 1) primary.write();
      await primary.cleaner()();
      expect(primary.store.requestCount('put')).to.equal(0);
    });

    it('keeps the pieces if the joined object comes back damaged', async () => {
      const pieces = await writeAnHour(5);
      primary.store.onChange = ({ name }) => flipLastByte(primary.store, name);
      const { problem } = await cleanUp();
      expect(problem).to.include('is damaged');
      expect(pieces.filter(has)).to.deep.equal(pieces);
      await primary.expectRestorable();
    });

    it('joins around a damaged object, names it, and asks for a snapshot', async () => {
      const damaged = (await writeAnHour(7))[3]!;
      flipLastByte(primary.store, damaged);
      const { catalog, problem, needsSnapshot } = await cleanUp();
      expect(catalog.log.map(({ lastLsn }) => lastLsn)).to.deep.equal([1, 4, 5, 8]);
      expect(problem).to.include(damaged);
      expect(needsSnapshot).to.equal(true);
    });

    it('reports an object that the store can not read, and goes on with later hours', async () => {
      const [unreadable] = await writeAnHour(3);
      const later = await writeAnHour(3);
      primary.store.faultOf = ({ name }) => (name === unreadable ? 'refusing' : undefined);
      const pass = primary.cleaner();
      expect((await pass()).problem).to.include(unreadable);
      await cleanUp(pass);
      expect(later.filter(has)).to.deep.equal([]);
      primary.store.faultOf = () => undefined;
      await primary.expectRestorable();
    });

    it('keeps an object of a cloned primary, whose frames differ from those with its LSNs', async () => {
      const [original, clone] = [primary.successor(testEpoch(2)), primary.successor(testEpoch(2))];
      primary = original;
      const cloned = clone.write('only', 'here');
      primary.append();
      primary.append();
      primary.upload();
      const { problem } = await cleanUp();
      expect(has(cloned)).to.equal(true);
      expect(problem).to.include('it is of another log');
    });

    it('ends an object at the size for its content, and does not read full objects again', async () => {
      await writeAnHour(6, 'v'.repeat(1.5 * MIB));
      const pass = primary.cleaner();
      const { catalog } = await cleanUp(pass);
      expect(catalog.log.map(({ lastLsn }) => lastLsn)).to.deep.equal([1, 3, 5, 7]);

      primary.store.requests.length = 0;
      await pass();
      expect(primary.store.requests.filter(({ name }) => name.includes('/log/'))).to.deep.equal([]);
    });
  });

  describe('asks for a snapshot', () => {
    it('if the latest one has lost a part', async () => {
      primary.write();
      const [part] = await primary.snapshot();
      expect((await primary.cleaner()()).needsSnapshot).to.equal(false);
      primary.store.objects.delete(part!);
      expect(await primary.cleaner()()).to.include({
        needsSnapshot: true,
        problem: `the archive's object ${part} is missing`,
      });
    });

    it('if the log after the latest one has a hole', async () => {
      primary.store.objects.delete(primary.write());
      primary.write();
      expect((await primary.cleaner()()).needsSnapshot).to.equal(true);
    });

    it('not for a hole that only one listing has shown', async () => {
      const late = primary.write();
      const body = primary.store.objects.get(late)!;
      primary.store.objects.delete(late);
      primary.mark();
      primary.store.faultOf = ({ method }) => {
        if (method === 'get') primary.store.objects.set(late, body);
        return undefined;
      };
      const { catalog, needsSnapshot } = await primary.cleaner()();
      expect({ gaps: catalog.gaps, needsSnapshot }).to.deep.equal({ gaps: [], needsSnapshot: false });
    });

    it('not again and again if the table alone is above the size bound', async () => {
      primary.write();
      await primary.snapshot();
      primary.write();
      const { catalog, needsSnapshot } = await cleanUp(primary.cleaner({ sizeBytesMax: 100 }));
      expect(needsSnapshot).to.equal(false);
      expect(catalog.snapshots).to.have.length(1);
      await primary.expectRestorable();
    });
  });
});
