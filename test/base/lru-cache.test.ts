import { expect } from 'chai';
import { LruCache } from '../../lib/base/lru-cache.ts';

describe('LruCache', () => {
  let bytesMax: number;
  let removed: string[];
  let cache: LruCache<string, number>;

  beforeEach(() => {
    bytesMax = 30;
    removed = [];
    cache = new LruCache(
      () => bytesMax,
      (_, key) => removed.push(key),
    );
    for (const [index, key] of ['a', 'b', 'c'].entries()) cache.set(key, index, 10);
  });

  it('drops the entries that were used least recently, until a new one fits', () => {
    cache.get('a');
    cache.set('d', 3, 20);
    expect(['a', 'b', 'c', 'd'].map((key) => cache.get(key))).to.deep.equal([0, undefined, undefined, 3]);
    expect(removed).to.deep.equal(['b', 'c']);
  });

  it('counts a replaced entry once', () => {
    cache.set('b', 7, 10);
    expect([cache.get('b'), removed]).to.deep.equal([7, ['b']]);
  });

  it('drops nothing for a value that can never fit', () => {
    cache.set('d', 3, 31);
    expect([cache.get('d'), removed]).to.deep.equal([undefined, []]);
  });

  it('follows a lower bound at the next entry', () => {
    bytesMax = 0;
    cache.set('d', 3, 1);
    expect(removed).to.deep.equal(['a', 'b', 'c']);
  });

  it('has all its room again after it is cleared', () => {
    cache.clear();
    expect(removed).to.deep.equal(['a', 'b', 'c']);
    cache.set('d', 3, 30);
    expect(cache.get('d')).to.equal(3);
  });
});
