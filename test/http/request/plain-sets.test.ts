import { isUtf8 } from 'node:buffer';
import { expect } from 'chai';
import * as fc from 'fast-check';

import { LIMITS } from '../../../lib/base/limits.ts';
import { decodeOperations } from '../../../lib/protocol/operation-codec.ts';
import { plainSetsIn } from '../../../lib/http/request/plain-sets.ts';

const text = fc.string({ unit: fc.constantFrom(...'ab "\\/\b\f\n\r\t{}[],:ž€'.split(''), '🐎') });
const sets = fc.array(fc.record({ set: text.map((key) => `k${key}`), value: text }), {
  minLength: 1,
  maxLength: 5,
});
const body = fc
  .tuple(sets, fc.constantFrom('', ' ', '\t', '\r '))
  .map(([operations, space]) =>
    Buffer.from(`${space}${JSON.stringify({ operations }, null, space)}${space}`),
  );

describe('plainSetsIn', () => {
  it('reads what JSON.parse reads, with any white space and short escapes', () => {
    fc.assert(
      fc.property(body, (bytes) => void expect(scanned(bytes)).to.deep.equal(JSON.parse(bytes.toString()))),
    );
    expect(scanned(Buffer.from('{"operations":[{"set":"a\\/b","value":""}]}'))).to.deep.equal({
      operations: [{ set: 'a/b', value: '' }],
    });
  });

  it('reads nothing else of a body that is damaged', () => {
    const byte = fc.oneof(fc.constantFrom(...Buffer.from('"\\{}[],: \n\0u')), fc.nat(255));
    let takenCount = 0;
    fc.assert(
      fc.property(
        body,
        fc.nat(),
        fc.nat(2),
        fc.array(byte, { maxLength: 2 }),
        (whole, place, removed, added) => {
          const at = place % (whole.length + 1);
          const bytes = Buffer.concat([
            whole.subarray(0, at),
            Buffer.from(added),
            whole.subarray(at + removed),
          ]);
          const found = scanned(bytes);
          if (found === undefined) return;
          takenCount += 1;
          expect(isUtf8(bytes)).to.equal(true);
          expect(found).to.deep.equal(JSON.parse(bytes.toString()));
        },
      ),
      { numRuns: 10_000 },
    );
    expect(takenCount).to.be.within(100, 9_000);
  });

  it('does not look beyond the body', () => {
    const bytes = Buffer.from('{"operations":[{"set":"a\\"","value":"b\\\\"}]}');
    for (let end = 0; end < bytes.length; end += 1) {
      expect(plainSetsIn({ bytes, start: 0, end }), `${end}`).to.equal(undefined);
    }
  });

  it('leaves other operations, other fields and what is beyond a bound to the parser', () => {
    const set = { set: 'k', value: 'v' };
    const many = (length: number): object[] => Array.from({ length }, () => set);
    const isTaken = (operations: readonly object[]): boolean =>
      scanned(Buffer.from(JSON.stringify({ operations }))) !== undefined;
    const others = [
      { del: 'k' },
      { ...set, ttl: '1s' },
      { ...set, ifAbsent: true },
      { ...set, value: 1 },
      { ...set, value: '\0' },
      { ...set, set: '' },
      { ...set, set: `${'ž'.repeat(512)}k` },
    ];
    for (const operations of [
      [],
      many(LIMITS.batchOperationsMax + 1),
      ...others.map((other) => [set, other]),
    ]) {
      expect(isTaken(operations), JSON.stringify(operations.at(-1))).to.equal(false);
    }
    expect([many(LIMITS.batchOperationsMax), [{ ...set, set: 'ž'.repeat(512) }]].map(isTaken)).to.deep.equal([
      true,
      true,
    ]);
  });
});

/** The document that the puts stand for. The body stands among other bytes, as it does on a connection. */
function scanned(bytes: Buffer): unknown {
  const puts = plainSetsIn({
    bytes: Buffer.concat([Buffer.from('head'), bytes, Buffer.from('"}]} ')]),
    start: 4,
    end: 4 + bytes.length,
  });
  return (
    puts && {
      operations: decodeOperations(puts.payload, puts.operationCount).map((put) =>
        put.kind === 'put' ? { set: put.key, value: put.value } : put,
      ),
    }
  );
}
