import { hash } from 'node:crypto';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { requestIdsOf } from '../../../lib/http/request/request-ids.ts';

const sha256 = (text: string): string => hash('sha256', text).slice(0, 32);
const orderedId = (key: string): string => requestIdsOf(key).requestId;

function allIdsOf(key: string): string[] {
  const { requestId, aliasIds } = requestIdsOf(key);
  return [requestId, ...aliasIds].sort();
}

describe('the ids of an idempotency key', () => {
  it('are the hash of the prefix and then the count, in the ordered form', () => {
    expect(orderedId('client-255')).to.equal(`${sha256('client-').slice(0, 20)}0000000000ff`);
    expect(orderedId('"client-255"')).to.equal(orderedId('client-255'));
    const ids = [9, 10, 99, 100, 99_999_999_999_999].map((count) => orderedId(`client-${count}`));
    expect(ids).to.deep.equal(ids.toSorted());
  });

  it('stay hashed for a key that ends in no number', () => {
    for (const key of ['a', '"a"', 'client-7a', 'client-0']) expect(orderedId(key)).to.equal(sha256(key));
  });

  it('include every id that the first attempt may have been stored under', () => {
    const expected = [sha256('c-1'), sha256('"c-1"'), orderedId('c-1')].sort();
    for (const key of ['c-1', '"c-1"']) {
      expect(allIdsOf(key)).to.deep.equal(expected);
    }
  });

  it('have 16 bytes, and differ between keys with leading zeros or very long numbers', () => {
    const keys = fc.uniqueArray(fc.stringMatching(/^a?[019]{1,20}$/), { minLength: 20, maxLength: 200 });
    fc.assert(
      fc.property(keys, (distinct) => {
        const ids = distinct.map(orderedId);
        expect(new Set(ids).size).to.equal(distinct.length);
        for (const id of ids) expect(id).to.match(/^[0-9a-f]{32}$/);
      }),
    );
    expect(orderedId('a-9007199254740993')).not.to.equal(orderedId('a-9007199254740992'));
  });
});
