import { expect } from 'chai';

import { collectionOf } from '../../../support/paged-collection.ts';
import { censusOf } from './page-check.ts';

const { head: HEAD, pages } = collectionOf('k', ['x']);
const [INDEX, LEAF] = [pages[0]!, pages[1]!];

describe('the census of pages', () => {
  it('counts collections with and without pages, and no strings', () => {
    const census = censusOf([HEAD, INDEX, LEAF, { ...LEAF, key: 'small' }, { key: 'text', value: 'v' }]);
    expect(census).to.deep.equal({
      collectionCount: 2,
      pagedCount: 1,
      pageCount: 2,
      damagedHeads: [],
      orphans: [],
    });
  });

  it('follows the root of a list', () => {
    const list = { ...HEAD, value: HEAD.value.replace(/\/(hash|set|zset)"/, '/list"') };
    expect(list.value).to.include('/list"');
    expect(censusOf([list, INDEX, LEAF])).to.deep.include({ pagedCount: 1, orphans: [] });
  });

  it('finds a root that lacks a leaf', () => {
    expect(censusOf([HEAD, INDEX])).to.deep.include({ damagedHeads: ['k'], orphans: [] });
  });

  it('finds pages that no root reaches', () => {
    expect(censusOf([INDEX, LEAF]).orphans).to.deep.equal([INDEX.key, LEAF.key]);
  });
});
