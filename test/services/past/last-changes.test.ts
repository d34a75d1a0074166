import { expect } from 'chai';
import { parsePosition } from '../../../lib/protocol/position.ts';
import type { LastChanges } from '../../../lib/protocol/undo-document.ts';
import { UndoPair, at, del, put } from './undo-pair.ts';

function rowsOf({ lastChanges = [] }: LastChanges): readonly string[] {
  return lastChanges.map(({ type, key, count }) => `${type} ${key} ${count}`);
}

describe('the last changes that an undo without effect names', () => {
  let cluster: UndoPair;
  beforeEach(async () => (cluster = await UndoPair.start()));
  afterEach(() => cluster.stopAll());

  async function deleteInTwoParts(between: () => Promise<void>): Promise<void> {
    const keys = Array.from({ length: 600 }, (_, index) => `k/${String(index).padStart(3, '0')}`);
    await cluster.write(...keys.map((key) => put(key, 'v')));
    const steps = cluster.primary.node.writes.deleteKeys({ prefix: 'k/' })[Symbol.asyncIterator]();
    await cluster.clock.until(steps.next());
    await between();
    while ((await cluster.clock.until(steps.next())).done !== true);
  }

  it('are the newest five of its range, told apart by pauses and by their type', async () => {
    for (const key of ['k1', 'k2', 'k3', 'k4', 'k5']) {
      await cluster.clock.advance(1_100);
      await cluster.write(put(key, 'v'));
    }
    await cluster.write(del('k1'), put('other', 'v'), del('k2'));
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal(['delete k1 2', 'set k5 1', 'set k4 1', 'set k3 1', 'set k2 1']);
    expect(changes.earlierChanges?.count).to.equal(1);
    const to = at(parsePosition(changes.earlierChanges!.position)!);
    const earlier = await cluster.undo({ to, until: to, listsEarlierChanges: true });
    expect(rowsOf(earlier.changes)).to.deep.equal(['set k1 1']);
  });

  it('show a range delete as one change, despite pauses and the deletes of other clients', async () => {
    await deleteInTwoParts(async () => {
      await cluster.clock.advance(1_100);
      await cluster.write(put('k-job', 'v'), del('k-job'));
    });
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal([
      'delete k-job 1',
      'set k-job 1',
      'delete k/000 600',
      'set k/000 600',
    ]);
  });

  it('show the whole of a range delete that began before the snapshot', async () => {
    await cluster.stopAll();
    cluster = await UndoPair.start({ archive: { retentionMs: 70_000 } });
    const snapshots = (): string[] =>
      cluster.objectStore.names().filter((name) => name.includes('/manifest'));
    await deleteInTwoParts(() => cluster.clock.advance(12_000));
    expect(snapshots()).to.have.length(2);
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal(['delete k/000 600']);
    expect(changes.earlierChanges?.count).to.equal(0);
  });

  it('keep the deletes of a flush together, although sets come between them', async () => {
    await cluster.write(put('k1', 'v'), put('k2', 'v'));
    await cluster.write(del('k1'), put('k3', 'v'), del('k2'));
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal(['delete k1 2', 'set k1 3']);
  });

  it('tell an undo from the writes around it', async () => {
    await cluster.write(put('k1', 'v'), put('k2', 'v'));
    const to = cluster.now;
    await cluster.write(put('k1', 'w'), put('k2', 'w'));
    await cluster.undo({ to });
    await cluster.write(put('k3', 'v'));
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal(['set k1 2', 'set k1 5']);
  });

  it('come from the archive if the node has removed its log', async () => {
    await cluster.write(put('k', 'v'));
    await cluster.outgrowLog();
    const { changes } = await cluster.undo({ to: cluster.now });
    expect(rowsOf(changes)).to.deep.equal(['set k 1']);
  });
});
