import { expect } from 'chai';
import type { ArchiveOptions } from '../../../lib/archive/archive-options.ts';
import { Retention } from '../../../lib/archive/retention/retention.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { atTime } from '../restore-in-memory.ts';
import { DAY_MS, HOUR_MS, ScriptedPrimary } from './scripted-primary.ts';

describe('Retention', () => {
  let primary: ScriptedPrimary;
  let stopping: AbortController;
  let running: Promise<void>;

  beforeEach(async () => {
    primary = await ScriptedPrimary.found();
    stopping = new AbortController();
  });

  afterEach(async () => {
    stopping.abort();
    await primary.clock.until(running);
    expect(primary.clock.timerCount).to.equal(0);
  });

  function start(options: Partial<ArchiveOptions> = {}): Retention {
    const store = primary.store.connect('primary', primary.clock);
    const retention = new Retention({
      ...primary.cleanerOptions({ store, ...options }),
      onCatalog: () => {},
    });
    primary.onStored = ({ name, body }) => {
      retention.noteStored(body.length);
      if (name.endsWith('/manifest')) retention.noteSnapshot();
    };
    running = retention.run(stopping.signal);
    return retention;
  }

  it('holds a steady number of objects once the retention is full (slow)', async () => {
    const retention = start();
    for (let hour = 1; hour <= 11 * 24; hour += 1) {
      for (let count = 0; count < 4; count += 1) {
        await primary.clock.advance(HOUR_MS / 4);
        primary.write();
      }
      if (hour % 24 === 0) await primary.snapshot();
    }
    const { log, snapshots, sizeBytes } = await primary.catalog();
    expect(log.length).to.be.below(9 * 24 + 10);
    expect(snapshots.length).to.be.within(8, 9);
    expect(retention).to.include({ sizeBytes, error: null, needsSnapshot: false });
    await primary.expectRestorable(atTime(primary.clock.wallMs() - 7 * DAY_MS));
  });

  it('lets the history of an idle cluster expire, with about one listing a day', async () => {
    await primary.work(3);
    start();
    for (let hour = 0; hour < 30 * 24; hour += 1) {
      await primary.clock.advance(HOUR_MS);
      primary.mark();
    }
    expect(primary.store.requestCount('list')).to.be.below(2 * 30 + 5);
    const { log, snapshots, marks } = await primary.catalog();
    expect({ log, snapshotCount: snapshots.length }).to.deep.equal({ log: [], snapshotCount: 1 });
    expect(marks.length).to.be.below(3 * 24);
    await primary.expectRestorable(atTime(primary.clock.wallMs() - 7 * DAY_MS));
  });

  it('holds the size bound while ten times as much is written within one grace', async () => {
    const sizeBytesMax = 200_000;
    const retention = start({ sizeBytesMax });
    const random = new SeededRandom(1);
    const sizes: number[] = [];
    for (let second = 0; second < 500; second += 1) {
      primary.write(undefined, random.bytes(4_000).toString('base64'));
      if (retention.needsSnapshot) await primary.snapshot();
      sizes.push(primary.store.sizeBytes);
      await primary.clock.advance(1_000);
    }
    expect(Math.max(...sizes)).to.be.at.most(sizeBytesMax * 1.05);
    expect(Math.min(...sizes.slice(100))).to.be.above(sizeBytesMax / 2);
    await primary.expectOffersHold(await primary.catalog());
  });

  it('reports a store that fails, tries again each minute, and recovers', async () => {
    primary.store.fault = 'refusing';
    const retention = start();
    await primary.clock.advance(10 * 60_000);
    expect(retention.error).to.include('refusing');
    expect(primary.store.requestCount()).to.equal(10);

    primary.store.fault = undefined;
    await primary.clock.advance(60_000);
    expect(retention).to.include({ error: null, sizeBytes: primary.store.sizeBytes });
  });

  it('does not hurry above the size bound while the store refuses to delete', async () => {
    await primary.work(1);
    primary.store.faultOf = ({ method, name }) =>
      method === 'delete' && !name.endsWith('/manifest') ? 'refusing' : undefined;
    const retention = start({ sizeBytesMax: 100 });
    await primary.clock.advance(HOUR_MS / 2);
    expect(retention.error).to.include('can not delete');
    expect(primary.store.requestCount('list')).to.equal(2);
  });
});
