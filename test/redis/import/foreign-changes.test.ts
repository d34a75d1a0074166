import { expect } from 'chai';
import { type Attempt, ForeignChanges } from '../../../lib/redis/import/follow/foreign-changes.ts';

describe('ForeignChanges', () => {
  let foreign: ForeignChanges;
  const suspects = (): string[] => [...foreign.suspects.entries.keys()];

  function send(value?: string): Attempt {
    const attempt = foreign.beginAttempt();
    foreign.noteSent(attempt, [
      value === undefined ? { key: 'a' } : { key: 'a', value, expiresAtMs: undefined },
    ]);
    return attempt;
  }

  beforeEach(() => (foreign = new ForeignChanges()));

  it('lets one line explain one change', () => {
    send('1');
    foreign.noteChange({ key: 'a' });
    expect([suspects(), foreign.hasOtherWriter]).to.deep.equal([[], false]);
    foreign.noteChange({ key: 'a' });
    expect([suspects(), foreign.hasOtherWriter]).to.deep.equal([['a'], true]);
  });

  it('lets no line explain a change after its upload', () => {
    send('1').throughLsn = 7;
    foreign.notePassed(7);
    foreign.noteChange({ key: 'a' });
    expect(suspects()).to.deep.equal(['a']);
  });

  it('suspects a key of a failed attempt, but blames no other writer', () => {
    foreign.noteFailure(send('1'));
    foreign.noteChange({ key: 'a' });
    expect([suspects(), foreign.hasOtherWriter]).to.deep.equal([['a'], false]);
  });

  it('suspects an expired key, until Redis lacks it too', () => {
    foreign.noteChange({ key: 'a', deleted: 'expired' });
    expect([suspects(), foreign.hasOtherWriter]).to.deep.equal([['a'], false]);
    send().throughLsn = 7;
    foreign.notePassed(7);
    expect(suspects()).to.deep.equal([]);
  });

  it('suspects a key that is set after a delete which found nothing', () => {
    send().throughLsn = 7;
    foreign.noteChange({ key: 'a' });
    foreign.notePassed(8);
    expect(suspects()).to.deep.equal(['a']);
  });
});
