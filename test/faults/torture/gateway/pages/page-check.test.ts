import { expect } from 'chai';

import { collectionOf } from '../../../../support/paged-collection.ts';
import { censusOf } from './page-check.ts';

const { root: ROOT, pages } = collectionOf('k', ['x']);
const [INDEX, LEAF] = [pages[0]!, pages[1]!];

describe('the census of pages', () => {
  it('counts collections with and without pages, and no strings', () => {
    const census = censusOf([ROOT, INDEX, LEAF, { ...LEAF, key: 'small' }, { key: 'text', value: 'v' }]);
    expect(census).to.deep.equal({
      collectionCount: 2,
      pagedCount: 1,
      pageCount: 2,
      damagedRoots: [],
      orphans: [],
    });
  });

  it('follows the root of a list', () => {
    const list = { ...ROOT, value: ROOT.value.replace(/\/(hash|set|zset)"/, '/list"') };
    expect(list.value).to.include('/list"');
    expect(censusOf([list, INDEX, LEAF])).to.deep.include({ pagedCount: 1, orphans: [] });
  });

  it('finds a root that lacks a leaf', () => {
    expect(censusOf([ROOT, INDEX])).to.deep.include({ damagedRoots: ['k'], orphans: [] });
  });

  it('finds pages that no root reaches', () => {
    expect(censusOf([INDEX, LEAF]).orphans).to.deep.equal([INDEX.key, LEAF.key]);
  });
});
