import { expect } from 'chai';

import type { MutationRecord } from './history-record.ts';
import { checkPositionOrder } from './position-order.ts';
import { codesOf, write } from './small-records.ts';

describe('check of the order of positions', () => {
  const first = write('a', 'v1', [1, 3], '1.aaaa-7');

  it('accepts positions that rise with time, and any order of writes that overlap', () => {
    const writes = [first, write('a', 'v2', [4, 7], '1.aaaa-9'), write('b', 'v3', [5, 6], '1.aaaa-8')];
    expect(judge(writes)).to.deep.equal([]);
    expect(judge([first, write('a', 'v2', [2, 5], '1.aaaa-6')])).to.deep.equal([]);
  });

  for (const [code, lsn] of [
    ['reused-position', 7],
    ['reordered-writes', 6],
  ] as const) {
    it(`finds ${code} within any epoch, and across epochs that survive`, () => {
      const sameEpoch = [first, write('b', 'v2', [4, 5], `1.aaaa-${lsn}`)];
      const nextEpoch = [first, write('b', 'v2', [4, 5], `2.bbbb-${lsn}`)];
      expect(judge(sameEpoch)).to.deep.equal([code]);
      expect(judge(sameEpoch, false)).to.deep.equal([code]);
      expect(judge(nextEpoch)).to.deep.equal([code]);
      expect(judge(nextEpoch, false)).to.deep.equal([]);
    });
  }
});

function judge(records: readonly MutationRecord[], isSurviving = true): readonly string[] {
  const writes = records.map((record) => ({ record, position: record.position!, end: record.endedAt! }));
  return codesOf(checkPositionOrder(writes, () => isSurviving));
}
