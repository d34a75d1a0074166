import { expect } from 'chai';
import { rangeOfKey } from '../../../lib/protocol/key-range.ts';
import { UndoPair, NO_KEYS, del, put } from './undo-pair.ts';

describe('an undo among locks', () => {
  let cluster: UndoPair;
  let to: UndoPair['now'];

  const rowsOfLocks = (): unknown[] =>
    ['new', 'renewed', 'released'].map((name) => cluster.primary.node.reads.read(`lock/${name}`));

  beforeEach(async () => {
    cluster = await UndoPair.start({ archive: null });
    const laterMs = cluster.clock.wallMs() + 3_600_000;
    await cluster.write(put('lock/renewed', 'held', laterMs), put('lock/released', 'held', laterMs));
    to = cluster.now;
    await cluster.write(
      put('lock/new', 'ann', laterMs),
      put('lock/renewed', 'held', laterMs + 1),
      del('lock/released'),
    );
    await cluster.write(put('lock/front-door', 'no deadline'), put('locker', 'held', laterMs));
  });
  afterEach(() => cluster.stopAll());

  for (const range of [{}, { prefix: 'lock' }, { from: 'lock/' }]) {
    it(`takes no lock away and brings none back in the range ${JSON.stringify(range)}`, async () => {
      const before = rowsOfLocks();
      const { counts, locksKept } = await cluster.undo({ to, range });
      expect(rowsOfLocks()).to.deep.equal(before);
      expect(counts).to.deep.equal({ ...NO_KEYS, deleted: 2, kept: 3 });
      expect(locksKept).to.equal(3);
    });
  }

  it('changes the locks that it names', async () => {
    const one = await cluster.undo({ to, range: rangeOfKey('lock/new') });
    expect(one.counts).to.deep.equal({ ...NO_KEYS, deleted: 1 });
    const all = await cluster.undo({ to, range: { prefix: 'lock/' } });
    expect(all.counts).to.include({ restored: 1, reverted: 1, kept: 0 });
  });
});
