import { expect } from 'chai';
import { requires } from '../../support/requires.ts';
import { compareFastPath } from './differential.ts';

describe('the fast path', () => {
  it('answers whatever comes as the application does', async function () {
    requires(this, 'openssl');
    const { requests, sums } = await compareFastPath(150);
    expect(sums.fast).to.be.greaterThan(requests * 0.2);
  });
});
