import { expect } from 'chai';
import * as fc from 'fast-check';
import { ChunkedList } from '../../../../lib/redis/evaluator/stored/chunked-list.ts';

describe('a chunked list', () => {
  const count = fc.oneof(fc.nat(3), fc.nat(900));

  it('has the items of an array after any inserts and removals', () => {
    const share = fc.oneof(fc.constantFrom(0, 100), fc.nat(100));
    const property = fc.property(fc.array(fc.tuple(share, count, count), { maxLength: 20 }), (steps) => {
      const list = new ChunkedList<string>();
      const array: string[] = [];
      for (const [step, [percent, removedCount, addedCount]] of steps.entries()) {
        const start = Math.floor((array.length * percent) / 100);
        const added = Array.from({ length: addedCount }, (_, index) => `${step}:${index}`);
        list.remove(start, array.splice(start, removedCount, ...added).length);
        list.insert(start, added);
        expect(list.slice(start - 300, start + 300).join()).to.equal(
          array.slice(Math.max(0, start - 300), start + 300).join(),
        );
      }
      expect([list.size, list.slice().join()]).to.deep.equal([array.length, array.join()]);
    });
    fc.assert(property, { numRuns: 50, includeErrorInReport: true });
  });

  it('keeps numbers in order if it finds their indexes with a predicate', () => {
    const numbers = Array.from({ length: 2_000 }, (_, index) => (index * 7_919) % 2_000);
    const below = (limit: number) => (each: number) => each < limit;
    const list = new ChunkedList<number>();
    for (const number of numbers) list.insert(below(number), [number]);
    expect(numbers.map((number) => list.countBefore(below(number)))).to.deep.equal(numbers);
    for (const number of numbers.filter((each) => each >= 3)) list.remove(below(number), 1);
    expect(list.slice()).to.deep.equal([0, 1, 2]);
  });
});
