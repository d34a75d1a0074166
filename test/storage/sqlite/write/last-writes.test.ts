import { expect } from 'chai';
import * as fc from 'fast-check';

import { OperationCursor, encodeOperations } from '../../../../lib/protocol/operation-codec.ts';
import { LastWrites } from '../../../../lib/storage/sqlite/write/last-writes.ts';
import { hashOfKey } from '../../../../lib/storage/table/key-hash.ts';

describe('LastWrites', () => {
  it('knows the last operation of each key, in the order in which the keys first came', () => {
    fc.assert(
      fc.property(
        fc.array(fc.string({ unit: fc.constantFrom('a', 'b', 'ž'), minLength: 1, maxLength: 4 }), {
          maxLength: 300,
          size: 'max',
        }),
        (keys) => {
          expect(lastIndexesOf(keys)).to.deep.equal([...new Map(keys.map((key, index) => [key, index]))]);
        },
      ),
    );
  });

  it('tells keys apart that have one hash', () => {
    for (const [one, other] of [
      ['costarring', 'liquid'],
      ['declinate', 'macallums'],
    ] as const) {
      expect(hashOfKey(Buffer.from(one), 0, one.length)).to.equal(
        hashOfKey(Buffer.from(other), 0, other.length),
      );
      expect(lastIndexesOf([one, other, one])).to.deep.equal([
        [one, 2],
        [other, 1],
      ]);
    }
  });
});

function lastIndexesOf(keys: readonly string[]): readonly (readonly [string, number])[] {
  const bytes = encodeOperations(
    keys.map((key, index) => (index % 3 === 0 ? { kind: 'delete', key } : { kind: 'put', key, value: 'v' })),
  );
  const last = new LastWrites(bytes, keys.length);
  for (let operation = new OperationCursor(bytes), index = 0; operation.next(); index += 1) {
    last.note(operation, index);
  }
  return Array.from({ length: last.count }, (_, entry) => [last.keyAt(entry), last.indexes[entry]!]);
}
