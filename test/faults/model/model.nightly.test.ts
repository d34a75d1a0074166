import { expect } from 'chai';
import { requires } from '../../support/requires.ts';
import { runSearch } from './search.ts';
import { SEARCHES } from './searches.ts';

describe('the model of the failover', function () {
  this.timeout(300_000);

  before(function () {
    requires(this, 'spin', 'gcc');
  });

  for (const search of SEARCHES.filter(({ isOnDemand }) => !isOnDemand)) {
    it(`finds ${search.harm ?? 'no harm'}: ${search.story}`, async () => {
      const { harm } = await runSearch(search);
      expect(harm, `npm run model -- --trace ${search.name}`).to.equal(search.harm);
    });
  }
});
