import { expect } from 'chai';

import { HASH, PRESENT, SET } from '../data-types.ts';
import { flawOf } from './ledger.ts';

const hashFlaw = (fields: Record<string, string>): string | undefined =>
  flawOf(HASH, new Map(Object.entries(fields)));
const setFlaw = (...members: string[]): string | undefined =>
  flawOf(SET, new Map(members.map((member) => [member, PRESENT])));

describe('the judge of ledgers', () => {
  it('accepts a ledger that is whole, or missing altogether', () => {
    expect(hashFlaw({ 8: '8', 27: '27', sum: '35' })).to.equal(undefined);
    expect(setFlaw('8', '27', 'sum:35')).to.equal(undefined);
    expect(setFlaw()).to.equal(undefined);
  });

  it('finds a missing number, and a wrong value', () => {
    expect(hashFlaw({ 8: '8', sum: '35' })).to.include('add up to 8, but the sum is 35');
    expect(hashFlaw({ 8: '27', sum: '8' })).to.include('the member 8 has 27');
  });

  it('finds a missing sum, and the sums of two versions', () => {
    expect(setFlaw('8')).to.include('the sum is missing');
    expect(setFlaw('8', 'sum:8', 'sum:35')).to.include('the sum is 8 and 35');
  });
});
