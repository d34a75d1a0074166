import { expect } from 'chai';
import { OWN_WRITE_LEVEL, WRITE_KINDS } from '../../../lib/protocol/write-level.ts';
import {
  KnownWrites,
  OWN_LEVEL_HEADERS,
  type WriteReader,
  writeLevelIn,
} from '../../../lib/cluster/membership/known-writes.ts';

const { level } = WRITE_KINDS.expiry;

function knownBy(readers: readonly WriteReader[], levelInLog = 1): KnownWrites {
  return new KnownWrites({ levelInLog: () => levelInLog, readers: () => readers });
}

describe('known writes', () => {
  it('admits a kind that every member knows, and a cluster of one', () => {
    expect(() => knownBy([]).admit('expiry')).not.to.throw();
    expect(() =>
      knownBy([
        { name: 'b', writeLevel: level },
        { name: 'c', writeLevel: level + 1 },
      ]).admit('expiry'),
    ).not.to.throw();
  });

  it('names the member that has to be upgraded', () => {
    const known = knownBy([
      { name: 'b', writeLevel: level },
      { name: 'c', writeLevel: level - 1 },
    ]);
    expect(() => known.admit('expiry'))
      .to.throw(
        'the member c runs an earlier release, which does not know keys that expire: upgrade it first',
      )
      .with.property('code', 'outdated-member');
    expect(() => known.refuseOutdated(level - 1), 'nothing was admitted').not.to.throw();
  });

  it('names a member that has not reported its write level', () => {
    expect(() => knownBy([{ name: 'b' }]).admit('expiry'))
      .to.throw('the member b has not said yet')
      .with.property('code', 'outdated-member');
  });

  it('refuses older followers from the first such write on, also before that is in the log', () => {
    const known = knownBy([]);
    known.admit('expiry');
    expect(() => known.refuseOutdated(level - 1))
      .to.throw('this log has keys that expire, which your release does not know')
      .with.property('code', 'outdated-member');
    expect(() => known.refuseOutdated(level)).not.to.throw();
  });

  it('checks no member if the log already has such writes', () => {
    const known = knownBy([{ name: 'away' }], level);
    expect(() => known.admit('expiry')).not.to.throw();
    expect(() => known.refuseOutdated(level - 1)).to.throw('keys that expire');
  });

  it('sends its write level with the log request, and ignores an invalid level', () => {
    expect(writeLevelIn(OWN_LEVEL_HEADERS)).to.equal(OWN_WRITE_LEVEL);
    expect(writeLevelIn({})).to.equal(undefined);
    expect(writeLevelIn({ 'shiplog-write-level': '2; x' })).to.equal(undefined);
  });
});
