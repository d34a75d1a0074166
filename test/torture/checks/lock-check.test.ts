import { expect } from 'chai';

import type { Outcome, WriteRecord } from '../clients/history.ts';
import { checkLocks } from './lock-check.ts';

function write(key: string, outcome: Outcome, position?: string): WriteRecord {
  return { round: 1, key, value: 'v', startMs: 0, endMs: 1, outcome, position, seen: undefined };
}

describe('the check of locks', () => {
  it('finds a lock that two primaries granted', () => {
    const writes = [write('lock-1', 'acknowledged', '1.aaaa-7'), write('lock-1', 'acknowledged', '2.bbbb-8')];
    expect(checkLocks(writes)).to.deep.equal([
      { kind: 'held-twice', key: 'lock-1', detail: 'was granted at 1.aaaa-7 and at 2.bbbb-8' },
    ]);
  });

  it('accepts one grant for each lock, and any number of writes to other keys', () => {
    const writes = [
      write('lock-1', 'acknowledged'),
      write('lock-1', 'refused'),
      write('lock-1', 'unknown'),
      write('lock-2', 'acknowledged'),
      write('shared-1', 'acknowledged'),
      write('shared-1', 'acknowledged'),
    ];
    expect(checkLocks(writes)).to.deep.equal([]);
  });

  it('does not pass if no lock was granted', () => {
    expect(() => checkLocks([write('lock-1', 'refused')])).to.throw('no lock was granted');
  });
});
