import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { executeSingle } from '../../support/execute.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArchivedCluster } from './archived-cluster.ts';

const OPTIONS = { segmentBytes: 16 * MIB };

describe('an archive whose log is mostly renewals', () => {
  let cluster: ArchivedCluster;
  let a: Machine;

  beforeEach(async () => {
    cluster = new ArchivedCluster();
    a = await cluster.start('a', OPTIONS);
    await cluster.untilArchived(a);
  });

  afterEach(() => cluster.stopAll());

  /** Renews one MiB so many times, and returns the number of snapshots afterwards. */
  async function snapshotsAfter(count: number, primary: Machine): Promise<number> {
    await cluster.clock.until(primary.put('k', 'v'.repeat(MIB)));
    const touch = { kind: 'touch', key: 'k', expiry: { ttlMs: 86_400_000 } } as const;
    for (let done = 0; done < count; done += 1) {
      await cluster.clock.until(executeSingle(primary.node.writes, touch, {}));
    }
    await cluster.untilArchived(primary);
    await cluster.clock.advance(5_000);
    return (await cluster.catalog()).snapshots.length;
  }

  it('gets a snapshot after 256 MiB of renewed values, across a restart and a switchover (slow)', async () => {
    const b = await cluster.start('b', { ...OPTIONS, follow: a.url });
    expect(await snapshotsAfter(90, a)).to.equal(1);
    await a.stop();
    await a.start();
    await cluster.untilWritesAreBack(a);
    expect(await snapshotsAfter(90, a)).to.equal(1);
    await cluster.promote(b);
    expect(await snapshotsAfter(90, b)).to.equal(2);
    expect(await snapshotsAfter(1, b)).to.equal(2);
  });

  it("gets a snapshot from a new primary that can't count the renewals since the last one", async () => {
    expect(await snapshotsAfter(2, a)).to.equal(1);
    const b = await cluster.start('b', { ...OPTIONS, follow: a.url });
    await cluster.promote(b);
    expect(await snapshotsAfter(2, b)).to.equal(2);
    expect(await snapshotsAfter(1, b)).to.equal(2);
  });
});
