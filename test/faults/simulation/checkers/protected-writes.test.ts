import { expect } from 'chai';

import type { HistoryRecord } from '../../histories/history-record.ts';
import type { HistoryTruth } from '../history-truth.ts';
import { Lineages } from './lineages.ts';
import { checkProtectedWrites } from './protected-writes.ts';
import { codesOf, del, read, write } from '../../histories/small-records.ts';
import { truthOf } from './small-truth.ts';

const AT_STEP = { ackAsked: 'step' } as const;
const PLAIN = truthOf({ log: '1.aaaa: a=v1 a=v2' });
/** The second epoch begins after v1, and leaves the rest of the first one behind. */
const FAILOVER = truthOf({ log: '1.aaaa: a=v1 | 2.bbbb: b=v3' });
const V1 = write('a', 'v1', [1, 2], '1.aaaa-2', AT_STEP);
const V2 = write('a', 'v2', [3, 4], '1.aaaa-3', AT_STEP);
const LOCAL_V2 = write('a', 'v2', [3, 4], '1.aaaa-3');

describe('check of protected writes', () => {
  it('finds a lost write at ack=step, though no replica had confirmed it', () => {
    expect(judge(FAILOVER, V1, V2)).to.deep.equal(['protected-write-lost']);
  });

  it('finds a lost delete at ack=step', () => {
    expect(judge(FAILOVER, V1, del('a', [3, 4], '1.aaaa-3', AT_STEP))).to.deep.equal([
      'protected-write-lost',
    ]);
  });

  it('lets a failover lose a write at ack=local', () => {
    expect(judge(FAILOVER, V1, LOCAL_V2, read('a', 'v1', [5, 6], '2.bbbb-3'))).to.deep.equal([]);
  });

  it('finds a read that misses a protected write, also on a replica', () => {
    const stale = read('a', 'v1', [5, 6], '1.aaaa-2', { role: 'replica' });
    expect(judge(PLAIN, V1, V2, stale)).to.deep.equal(['stale-in-step']);
  });

  it('finds a delete at ack=step that misses a protected write', () => {
    const missed = del('a', [3, 4], '1.aaaa-1', { outcome: 'not-found' });
    expect(judge(PLAIN, V1, missed)).to.deep.equal([]);
    expect(judge(PLAIN, V1, { ...missed, ...AT_STEP })).to.deep.equal(['stale-in-step']);
  });

  it('finds a value that was read in step, and that a failover has taken back', () => {
    const reads = [read('a', 'v2', [5, 6], '1.aaaa-3'), read('a', 'v1', [7, 8], '2.bbbb-3')];
    expect(judge(FAILOVER, V1, LOCAL_V2, ...reads)).to.deep.equal(['position-in-step-lost', 'stale-in-step']);
  });

  it('finds a position that was given out in step, and that a failover has taken back', () => {
    expect(judge(FAILOVER, V1, read('a', 'v1', [5, 6], '1.aaaa-3'))).to.deep.equal(['position-in-step-lost']);
  });

  it('judges reads only until a promotion is forced', () => {
    const forced = truthOf({
      log: '1.aaaa: a=v1 | 2.bbbb: b=v3',
      epochs: { '2.bbbb': { begin: 'forced', openedAt: 10 } },
    });
    expect(judge(forced, V1, V2, read('a', 'v1', [11, 12], '2.bbbb-3'))).to.deep.equal([]);
    expect(judge(forced, V1, V2, read('a', 'v1', [5, 6], '1.aaaa-2'))).to.deep.equal(['stale-in-step']);
  });
});

function judge(truth: HistoryTruth, ...records: readonly HistoryRecord[]): readonly string[] {
  const reads = records.filter((record) => record.kind === 'read');
  return codesOf(checkProtectedWrites(records, reads, new Lineages(truth)));
}
