import { expect } from 'chai';
import { isStuck } from '../../lib/protocol/queues-document.ts';

describe('isStuck, for a primary of release 0.34', () => {
  it('passes a queue that has lost jobs to pops which the primary has not counted', () => {
    const traffic = {
      total: { entered: 5, left: 0, popped: 0 },
      lastMinute: { entered: 5, left: 0 },
      unservedMs: 30_000,
      waitingCount: 0,
      isFilledByWorkers: false,
    };
    const verdicts = [5, 3].map((length) => isStuck({ key: 'jobs', type: 'list', length, traffic }));
    expect(verdicts).to.deep.equal([true, false]);
  });
});
