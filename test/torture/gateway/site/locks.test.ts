import { expect } from 'chai';

import { checkHolders } from './locks.ts';

describe("the judge of the site's locks", () => {
  it('finds a second holder', () => {
    expect(checkHolders('k', ['one'])).to.equal(undefined);
    expect(checkHolders('k', ['one', 'two'])?.kind).to.equal('held-twice');
  });
});
