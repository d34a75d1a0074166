import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { decodeOperations, encodeOperations } from '../../lib/protocol/operation-codec.ts';
import { hashOfValue } from '../../lib/protocol/renewal.ts';

describe('an encoded renewal', () => {
  const renewal = { kind: 'renew', key: 'ü', valueBytes: 3, valueHash: hashOfValue('abc') } as const;

  it('decodes to itself, with and without a deadline', () => {
    const renewals = [renewal, { ...renewal, expiresAtMs: 7 }];
    expect(decodeOperations(encodeOperations(renewals), 2)).to.deep.equal(renewals);
  });

  it('is refused with an unknown flag', () => {
    expect(() => decodeOperations(encodeOperations([renewal]).fill(4, 1, 2), 1)).to.throw('flags 4');
  });

  it('is refused with a length that no value or no frame can have', () => {
    const { valueBytesMax } = LIMITS;
    for (const lengths of [[0], [valueBytesMax + 1], [valueBytesMax, valueBytesMax]]) {
      const payload = encodeOperations(lengths.map((valueBytes) => ({ ...renewal, valueBytes })));
      expect(() => decodeOperations(payload, lengths.length)).to.throw('renewed value');
    }
  });
});
