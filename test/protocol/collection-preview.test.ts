import { expect } from 'chai';
import { headOf } from '../../lib/protocol/collection-mark.ts';
import { collectionPreview } from '../../lib/protocol/collection-preview.ts';
import { collectionOf } from '../support/paged-collection.ts';

describe('the preview of a collection', () => {
  it('counts the members of a large collection in place of showing its index', () => {
    const { value } = collectionOf('big', ['a', 'b']).head;
    expect(collectionPreview(value)).to.equal('(set) a large collection of 2 members, 66 B');
    expect(collectionPreview(value.slice(0, 70))).to.equal('(set) a large collection');
  });

  it('has the type and the members on one line', () => {
    expect(collectionPreview(`${headOf('set')}[\n" a",\n"]}"\n]}`)).to.equal('(set) " a", "]}"');
  });

  it('needs only the beginning of the value', () => {
    expect(collectionPreview(`${headOf('zset')}[\n["a",1],\n["b`)).to.equal('(zset) ["a",1], ["b');
  });

  it('is undefined for a string', () => {
    expect(collectionPreview('{"set":[]}')).to.equal(undefined);
    expect(collectionPreview(`${headOf('string')}${headOf('set')}["a"]}`)).to.equal(undefined);
  });
});
