import { expect } from 'chai';

import type { MutationOutcome, MutationRecord } from '../../histories/history-record.ts';
import { write } from '../../histories/small-records.ts';
import { checkLockRaces } from './lock-check.ts';

function attempt(key: string, outcome: MutationOutcome): MutationRecord {
  return write(key, 'v', [0, 1], null, { outcome });
}

describe('the check of locks', () => {
  it('finds a lock that two primaries granted', () => {
    const findings = checkLockRaces([attempt('lock-1', 'ok'), attempt('lock-1', 'ok')]);
    expect(findings.map(({ kind, key }) => [kind, key])).to.deep.equal([['held-twice', 'lock-1']]);
  });

  it('accepts one grant for each lock, and any number of writes to other keys', () => {
    const writes = [
      attempt('lock-1', 'ok'),
      attempt('lock-1', 'failed'),
      attempt('lock-1', 'unknown'),
      attempt('lock-2', 'ok'),
      attempt('shared-1', 'ok'),
      attempt('shared-1', 'ok'),
    ];
    expect(checkLockRaces(writes)).to.deep.equal([]);
  });

  it('does not pass if no lock was granted', () => {
    expect(() => checkLockRaces([attempt('lock-1', 'failed')])).to.throw('no lock was granted');
  });
});
