import { expect } from 'chai';
import * as fc from 'fast-check';
import { sortRanges } from '../../lib/base/sort-ranges.ts';

describe('sortRanges', () => {
  it('returns each range once, in the order of its bytes', () => {
    const text = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', 'ž', '😀', 'session/'), maxLength: 6 });
    fc.assert(
      fc.property(fc.array(text, { maxLength: 200, size: 'max' }), (texts) => {
        const keys = texts.map((each) => Buffer.from(each));
        let end = 0;
        const ends = Uint32Array.from(keys, (key) => (end += key.length));
        const starts = ends.map((each, index) => each - keys[index]!.length);
        const order = [...sortRanges(Buffer.concat(keys), starts, ends)];
        const expected = [...keys.keys()].sort((one, other) => Buffer.compare(keys[one]!, keys[other]!));
        expect(order).to.deep.equal(expected);
      }),
    );
  });
});
