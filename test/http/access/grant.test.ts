import { expect } from 'chai';
import * as fc from 'fast-check';
import { Grant } from '../../../lib/http/access/grant.ts';
import { type KeyRange, boundsOf } from '../../../lib/protocol/key-range.ts';

function passes(check: () => void): boolean {
  try {
    check();
    return true;
  } catch (error) {
    expect(error).to.have.property('code', 'prefix-required');
    return false;
  }
}

describe('Grant', () => {
  const shop = new Grant({ prefixes: ['shop/', 'é'] });

  it('judges a key alike as text and as bytes, and reads no byte beyond the key', () => {
    const verdicts = { 'shop/': true, 'shop/a': true, éa: true, shop: false, shop0: false, è: false };
    for (const [key, isAllowed] of Object.entries(verdicts)) {
      const range = { bytes: Buffer.from(`x${key}/`), start: 1, end: 1 + Buffer.byteLength(key) };
      const judged = [key, range].map((each) => passes(() => shop.checkKey(each)));
      expect(judged, key).to.deep.equal([isAllowed, isAllowed]);
    }
  });

  const ranges: readonly (readonly [range: KeyRange, isAllowed: boolean])[] = [
    [{ prefix: 'shop/a', before: 'z' }, true],
    [{ from: 'shop/a', before: 'shop/b' }, true],
    [{ from: 'shop/', before: 'shop0' }, true],
    [{ from: 'shop/', before: 'shop00' }, false],
    [{ from: 'shop/a' }, false],
    [{ before: 'shop/a' }, false],
    [{ from: 'shop/a', before: 'éa' }, false],
    [{ prefix: 'shop' }, false],
    [{}, false],
  ];
  for (const [range, isAllowed] of ranges) {
    it(`${isAllowed ? 'allows' : 'refuses'} the range ${JSON.stringify(range)}`, () => {
      expect(passes(() => shop.checkRange(range))).to.equal(isAllowed);
    });
  }

  it('allows no range that holds a foreign key', () => {
    const letters = ['a', 'b', 'é'];
    const keys = letters.flatMap((first) => ['', ...letters].map((second) => first + second));
    const text = fc.constantFrom(...keys);
    const anyRange = fc.record({ prefix: text, from: text, before: text }, { requiredKeys: [] });
    fc.assert(
      fc.property(text, anyRange, (prefix, range) => {
        fc.pre(passes(() => new Grant({ prefixes: [prefix] }).checkRange(range)));
        const { low, high } = boundsOf(range);
        return keys
          .filter((key) => Buffer.from(key).compare(low) >= 0 && Buffer.from(key).compare(high) < 0)
          .every((key) => key.startsWith(prefix));
      }),
      { numRuns: 100 },
    );
  });

  it('includes another grant only if it has all of its keys', () => {
    expect(shop.includes(new Grant({ prefixes: ['shop/a'] }))).to.equal(true);
    expect(shop.includes(new Grant({ prefixes: ['shop/', 'b'] }))).to.equal(false);
    expect(shop.includes(Grant.ANONYMOUS)).to.equal(false);
    expect(Grant.ANONYMOUS.includes(shop)).to.equal(true);
  });

  it('keeps the form of the namespaces under which idempotency keys are stored', () => {
    expect(Grant.ANONYMOUS.namespace).to.equal('');
    expect(new Grant({ name: 'shop', prefixes: ['a'] }).namespace).to.equal('shop\n');
    expect(new Grant({ prefixes: ['b', 'a'] }).namespace).to.equal('["a","b"]\n');
  });
});
