import { expect } from 'chai';
import * as fc from 'fast-check';

import { MIB } from '../../../lib/base/limits.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type OpenTarget, always, alwaysInTheEnd, runTarget } from './fuzz-target.ts';
import { FUZZ_TARGETS } from './targets.ts';

const LIMIT = 50;

/** Each does well below the limit, and something else from there on. */
const BAD: readonly (readonly [title: string, property: OpenTarget['property'], complaint: string])[] = [
  ['throws', always(fc.nat(), (input) => expect(input).to.be.below(LIMIT)), 'to be below 50'],
  [
    'believes a length',
    always(fc.nat(), (input) => void (input >= LIMIT && Buffer.allocUnsafeSlow(40 * MIB))),
    'bytes of memory at once',
  ],
  [
    'leaves a rejection to nobody',
    alwaysInTheEnd(fc.nat(), async (input) => {
      if (input >= LIMIT) void Promise.reject(new Error('left behind'));
    }),
    'left behind',
  ],
];

describe('a fuzz target', () => {
  for (const [title, property, complaint] of BAD) {
    it(`that ${title} is found out, with the smallest input and how to try it again`, async () => {
      const { message } = await rejectionOf(
        runTarget({ name: 'bad', cases: 1, open: async () => ({ property }) }, { seed: 1, cases: 200 }),
      );
      expect(message).to.contain(complaint).and.to.contain(`Counterexample: [${LIMIT}]`);
      const [, path] = /Again: node test\/faults\/fuzz\/again\.ts bad 1 ([\d:]+)/.exec(message)!;
      const again = await rejectionOf(
        runTarget(
          { name: 'bad', cases: 1, open: async () => ({ property }) },
          { seed: 1, cases: 1, path: path! },
        ),
      );
      expect(again.message).to.contain(`Counterexample: [${LIMIT}]`);
    });
  }

  it('is one of several, which share 25,250 cases', () => {
    expect(FUZZ_TARGETS.reduce((sum, { cases }) => sum + cases, 0)).to.equal(25_250);
    expect(new Set(FUZZ_TARGETS.map(({ name }) => name)).size).to.equal(FUZZ_TARGETS.length);
  });
});
