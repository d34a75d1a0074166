import { expect } from 'chai';
import { UndoPair, del, put } from './undo-pair.ts';

describe('the last changes that an undo without effect names', () => {
  let cluster: UndoPair;
  beforeEach(async () => (cluster = await UndoPair.start()));
  afterEach(() => cluster.stopAll());

  it('are the newest five of its range, told apart by pauses and by their type', async () => {
    for (const key of ['k1', 'k2', 'k3', 'k4', 'k5']) {
      await cluster.clock.advance(1_100);
      await cluster.write(put(key, 'v'));
    }
    await cluster.write(del('k1'), put('other', 'v'), del('k2'));
    const { lastChanges } = await cluster.undo({ to: cluster.now });
    expect(lastChanges.map(({ type, key, count }) => `${type} ${key} ${count}`)).to.deep.equal([
      'delete k1 2',
      'set k5 1',
      'set k4 1',
      'set k3 1',
      'set k2 1',
    ]);
  });

  it('come from the archive if the node has removed its log', async () => {
    await cluster.write(put('k', 'v'));
    await cluster.outgrowLog();
    const { lastChanges } = await cluster.undo({ to: cluster.now });
    expect(lastChanges.map(({ key }) => key)).to.deep.equal(['k']);
  });
});
