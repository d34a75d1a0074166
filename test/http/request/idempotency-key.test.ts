import { hash } from 'node:crypto';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { type HashedPart, sha256Of } from '../../../lib/http/request/idempotency-key.ts';

function partOf(text: string, isBytes: boolean): HashedPart {
  const bytes = Buffer.from(`[${text}]`);
  return isBytes ? { bytes, start: 1, end: bytes.length - 1 } : text;
}

describe('the SHA-256 of parts', () => {
  it('equals that of the joined text, for strings and bytes of any size', () => {
    const text = fc
      .tuple(fc.string({ unit: 'grapheme' }), fc.constantFrom(1, 100, 3_000))
      .map(([some, times]) => some.repeat(times));
    fc.assert(
      fc.property(fc.array(fc.tuple(text, fc.boolean()), { maxLength: 6 }), (pieces) => {
        const joined = pieces.map(([piece]) => piece).join('');
        const parts = pieces.map(([piece, isBytes]) => partOf(piece, isBytes));
        expect(sha256Of(parts)).to.equal(hash('sha256', joined));
      }),
    );
  });
});
