import { expect } from 'chai';

import { checkLocks } from './locks.ts';
import { codesOf } from './small-records.ts';

describe('check of locks', () => {
  it('accepts clients that take turns', () => {
    expect(judge([20, 30], [0, 10], [10, 20])).to.deep.equal([]);
  });

  it('finds each client that got the lock while another one held it', () => {
    expect(judge([0, 100], [10, 20], [50, 60])).to.deep.equal(['lock-held-twice', 'lock-held-twice']);
    expect(judge([5, Infinity], [5, Infinity])).to.deep.equal(['lock-held-twice']);
  });

  it('ignores a lock that was confirmed too late to be used', () => {
    expect(judge([0, 100], [50, 40])).to.deep.equal([]);
  });
});

function judge(...spans: readonly (readonly [number, number])[]): readonly string[] {
  return codesOf(
    checkLocks(spans.map(([fromMs, untilMs], index) => ({ holder: `c${index}`, fromMs, untilMs }))),
  );
}
