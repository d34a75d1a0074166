import { expect } from 'chai';

import { ReadJudge } from './read-judge.ts';

describe('the read judge of the gateway campaign', () => {
  let judge: ReadJudge;
  const verdictOf = (reply: string): string => judge.beginRead('reader')(reply)?.kind ?? 'right';

  beforeEach(() => {
    judge = new ReadJudge('pair', '1,1');
  });

  it('finds a read that misses an acknowledged write', () => {
    judge.beginWrite('2,2')();
    expect(['1,1', '2,2'].map(verdictOf)).to.deep.equal(['stale', 'right']);
  });

  it('accepts the old state during a write, until a read has shown the new one', () => {
    judge.beginWrite('2,2');
    expect(['1,1', '2,2', '1,1'].map(verdictOf)).to.deep.equal(['right', 'right', 'stale']);
  });

  it('accepts the old state from a read that began before the write, but not from the next read', () => {
    const judgeSlowRead = judge.beginRead('slow reader');
    judge.beginWrite('2,2')();
    expect(judgeSlowRead('1,1')).to.equal(undefined);
    expect(verdictOf('1,1')).to.equal('stale');
  });

  it('follows an undo back to an earlier state', () => {
    judge.beginWrite('2,2')();
    judge.beginWrite('1,1')();
    expect(['2,2', '1,1'].map(verdictOf)).to.deep.equal(['stale', 'right']);
  });

  it('finds half of a pair', () => {
    judge.beginWrite('2,2');
    expect(verdictOf('2,1')).to.equal('phantom');
  });
});
