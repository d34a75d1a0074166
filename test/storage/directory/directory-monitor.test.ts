import { expect } from 'chai';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { DirectoryMonitor } from '../../../lib/storage/directory/directory-monitor.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

describe('a node whose data directory goes away', () => {
  const GONE =
    /^\/data\/node(\/gen-000001)? was removed, renamed, unmounted or replaced .* put it back before you start the node again$/;
  let cluster: MemoryCluster;
  let machine: Machine;

  beforeEach(async () => {
    cluster = new MemoryCluster();
    machine = cluster.machine('primary');
    await machine.start();
    await machine.fill(3);
  });

  const ways: Readonly<Record<string, () => Promise<void>>> = {
    removed: () => machine.disk.remove('/data/node'),
    'its generation removed': () => machine.disk.remove('/data/node/gen-000001'),
    renamed: () => machine.disk.rename('/data/node', '/data/other'),
    replaced: async () => {
      await machine.disk.rename('/data/node', '/data/other');
      await machine.disk.makeDirectory('/data/node');
    },
  };
  for (const [way, act] of Object.entries(ways)) {
    it(`acknowledges nothing more within two seconds, and ends: ${way}`, async () => {
      await act();
      await cluster.clock.advance(2_000);
      expect(machine.node.report.health().ok).to.equal(false);
      expect(await rejectionOf(cluster.clock.until(machine.put('key', 'value')))).to.have.property('code');
      expect(await cluster.clock.until(machine.node.failed))
        .to.include({ code: 'log-poisoned' })
        .with.property('message')
        .that.matches(GONE);
      await machine.stop().catch(() => {});
    });
  }

  for (const removed of ['/data/node', '/data']) {
    it(`founds no cluster in the place that is empty then, unless it is told to: ${removed}`, async () => {
      await machine.disk.rename(removed, '/aside');
      expect(await cluster.clock.until(machine.node.failed)).to.be.an('error');
      await machine.stop().catch(() => {});
      expect(await rejectionOf(machine.start()))
        .to.include({ code: 'data-directory-invalid' })
        .with.property('message')
        .that.contains('put it back');
      // Where it is mounted or moved back, all is as it was.
      expect(await machine.disk.exists(removed), 'its place is free').to.equal(false);
      await machine.disk.rename('/aside', removed);
      await machine.start();
      expect(machine.get('key2')).to.be.a('string');
      await machine.stop();
      await machine.disk.remove('/data/node');
      await machine.start();
      expect(machine.get('key2'), 'removed by somebody who knew that no node was running').to.equal(
        undefined,
      );
      await machine.stop();
    });
  }

  it('founds a new cluster there if told to, or if the marker file is deleted', async () => {
    for (const isTold of [true, false]) {
      await machine.disk.remove('/data/node');
      await cluster.clock.until(machine.node.failed);
      await machine.stop().catch(() => {});
      if (!isTold) await machine.disk.remove('/data/.node.lost');
      await machine.start({ isNewCluster: isTold });
    }
    await machine.stop();
  });

  it('reports the lost directory as the reason even if the log notices a missing file first', async () => {
    await machine.disk.remove('/data/node');
    // More than a segment takes.
    await machine.fill(50, 'key', 500).catch(() => {});
    expect(await cluster.clock.until(machine.node.failed))
      .to.have.property('message')
      .that.matches(GONE);
    await machine.stop().catch(() => {});
  });
});

describe('DirectoryMonitor', () => {
  const failure = new Error('a sync failed');
  const mark = { leave: (): Promise<void> => Promise.resolve() };

  it('keeps running if the check of the directory fails', async () => {
    const clock = new FakeClock();
    const warnings: string[] = [];
    const gone: Error[] = [];
    let looks = 0;
    const findMissing = (): Promise<string | undefined> => {
      looks += 1;
      return looks < 3
        ? Promise.reject(new Error('i/o error'))
        : Promise.resolve(looks < 5 ? undefined : '/data');
    };
    const watch = new DirectoryMonitor({
      clock,
      logger: { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) },
      directory: { findMissing },
      mark,
      onGone: (error) => void gone.push(error),
    });
    watch.start();
    await clock.advance(4_000);
    expect(gone).to.deep.equal([]);
    expect(warnings).to.have.length(1);
    await clock.advance(4_000);
    expect(gone).to.have.length(1);
    expect(looks).to.equal(5);
  });

  it('does not hold up the end of a node whose disk hangs', async () => {
    const clock = new FakeClock();
    const watch = new DirectoryMonitor({
      clock,
      logger: SILENT_LOGGER,
      directory: { findMissing: () => new Promise(() => {}) },
      mark,
      onGone: () => {},
    });
    expect(await clock.until(watch.reasonFor(failure))).to.equal(failure);
    expect(clock.timerCount).to.equal(0);
  });
});
