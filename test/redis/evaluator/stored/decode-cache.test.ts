import { expect } from 'chai';
import { DecodeCache } from '../../../../lib/redis/evaluator/stored/decode-cache.ts';
import { encodeCollection } from '../../../../lib/redis/evaluator/stored/stored-value.ts';

function hashOf(value: string): string {
  return encodeCollection({ type: 'hash', members: new Map([['field', value]]) });
}

describe('the cache of decoded collections', () => {
  it('decodes a value once, until other values have filled the cache', () => {
    const cache = new DecodeCache(() => 10_000);
    const first = cache.decodeMembers('hash', hashOf('first'));
    expect(cache.decodeMembers('hash', hashOf('first'))).to.equal(first);
    for (let index = 0; index < 30; index += 1) cache.decodeMembers('hash', hashOf(String(index)));
    expect(cache.decodeMembers('hash', hashOf('first'))).not.to.equal(first);
  });

  it('does not keep a value that would take much of its memory', () => {
    const cache = new DecodeCache(() => 10_000);
    const large = hashOf('x'.repeat(1_000));
    expect(cache.decodeMembers('hash', large)).not.to.equal(cache.decodeMembers('hash', large));
  });

  it('refuses a known leaf for a collection of another type', () => {
    const cache = new DecodeCache(() => 10_000);
    cache.decodeMembers('hash', hashOf('value'));
    expect(() => cache.decodeMembers('zset', hashOf('value'))).to.throw(SyntaxError);
  });
});
