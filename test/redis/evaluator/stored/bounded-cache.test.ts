import { expect } from 'chai';
import { BoundedCache } from '../../../../lib/redis/evaluator/stored/bounded-cache.ts';

describe('BoundedCache', () => {
  let bytesMax: number;
  let removed: string[];
  let cache: BoundedCache<string, number>;

  beforeEach(() => {
    bytesMax = 30;
    removed = [];
    cache = new BoundedCache(
      () => bytesMax,
      (_, key) => removed.push(key),
    );
    for (const [index, key] of ['a', 'b', 'c'].entries()) cache.add(key, index, 10);
  });

  it('drops the entries that were used least recently, until a new one fits', () => {
    cache.get('a');
    cache.add('d', 3, 20);
    expect(['a', 'b', 'c', 'd'].map((key) => cache.get(key))).to.deep.equal([0, undefined, undefined, 3]);
    expect(removed).to.deep.equal(['b', 'c']);
  });

  it('counts a replaced entry once', () => {
    cache.add('b', 7, 10);
    expect([cache.get('b'), removed]).to.deep.equal([7, ['b']]);
  });

  it('drops nothing for a value that can never fit', () => {
    cache.add('d', 3, 31);
    expect([cache.get('d'), removed]).to.deep.equal([undefined, []]);
  });

  it('follows a lower bound at the next entry', () => {
    bytesMax = 0;
    cache.add('d', 3, 1);
    expect(removed).to.deep.equal(['a', 'b', 'c']);
  });

  it('takes an entry without a size', () => {
    cache.add('c', 3, 0);
    expect(cache.get('c')).to.equal(3);
  });
});
