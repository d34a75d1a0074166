import { expect } from 'chai';
import type { Operation } from '../../../../lib/protocol/operation.ts';
import type { LoggedOperation } from '../history-truth.ts';
import { type CountRecord, checkCounts } from './counts.ts';

const EPOCH = 'c04d'.repeat(8);
const log = (...operations: readonly Operation[]): readonly LoggedOperation[] =>
  operations.map((operation, index) => ({ lsn: index + 1, epochId: EPOCH, frameLsn: index + 1, operation }));
const count = (value: string): Operation => ({ kind: 'put', key: 'count/1', value });
const ok = (lsn: number, value: string, epochTag = 'c04d'): CountRecord => ({
  key: 'count/1',
  attempts: 1,
  outcome: 'ok',
  position: { epochNumber: 1, epochTag, lsn },
  count: value,
});
const UNKNOWN: CountRecord = { key: 'count/1', attempts: 1, outcome: 'unknown' };

describe('the judge of counters', () => {
  it('is content with what was answered, what may have happened, and what went with another history', () => {
    expect(checkCounts([ok(1, '1'), ok(2, '2')], { log: log(count('1'), count('2')) })).to.deep.equal([]);
    expect(checkCounts([ok(1, '1'), UNKNOWN], { log: log(count('1'), count('2')) })).to.deep.equal([]);
    expect(checkCounts([ok(1, '1'), UNKNOWN], { log: log(count('1')) })).to.deep.equal([]);
    expect(checkCounts([ok(1, '1'), ok(2, '2', 'dead')], { log: log(count('1')) })).to.deep.equal([]);
  });

  it('notices an increment that is lost, one that happened twice, and one that counted from an old value', () => {
    const codes = (records: readonly CountRecord[], ...operations: readonly Operation[]): readonly string[] =>
      checkCounts(records, { log: log(...operations) }).map(({ code }) => code);
    expect(codes([ok(1, '1')], count('1'), count('2'))).to.deep.equal(['wrong-count']);
    expect(codes([ok(1, '1'), ok(1, '1')], count('1'))).to.deep.equal(['wrong-count']);
    expect(codes([ok(1, '1'), ok(2, '1')], count('1'), count('1'))).to.deep.equal(['wrong-count']);
    expect(codes([ok(1, '1'), ok(2, '2')], count('1'), { kind: 'delete', key: 'other' })).to.include(
      'wrong-count',
    );
  });
});
