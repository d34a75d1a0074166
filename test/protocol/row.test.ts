import { expect } from 'chai';
import {
  digestOfRow,
  documentOf,
  hashWithAsciiKey,
  hashWithoutExpiry,
  rowOf,
} from '../../lib/protocol/row.ts';

function digestOf(key: string, value: string, lsn: number, expiresAtMs: number | null = null): number {
  return digestOfRow({ key, value, lsn, expiresAtMs });
}

describe('a row', () => {
  it('has another digest where its key, value, LSN or deadline differs, or where one ends and the other begins', () => {
    const rows: [string, string, number, number?][] = [
      ['a', 'b', 1],
      ['a', 'c', 1],
      ['b', 'a', 1],
      ['ab', '', 1],
      ['a', 'b', 2],
      ['a', 'b', 1 + 2 ** 32],
      ['a', 'x'.repeat(65), 1],
      ['a', `${'x'.repeat(64)}y`, 1],
      ['a', 'b', 1, 0],
      ['a', 'b', 1, 1],
      ['a', 'b', 1, 1 + 2 ** 32],
    ];
    expect(new Set(rows.map((row) => digestOf(...row))).size).to.equal(rows.length);
  });

  it('has the same digest as in releases without deadlines, if it has no deadline', () => {
    expect([digestOf('a', '1', 2), digestOf('key', 'x'.repeat(100), 2 ** 33)]).to.deep.equal([
      4_173_745_876, 975_221_446,
    ]);
  });

  it('is hashed from the bytes of its key only if that gives the same hash', () => {
    const row = { value: 'value', lsn: 2 ** 33, expiresAtMs: null };
    const fromBytes = (key: string): number | undefined =>
      hashWithAsciiKey(row, Buffer.from(`<${key}>`), 1, 1 + Buffer.byteLength(key));
    for (const key of ['k', '\0\x7f', 'k'.repeat(64)]) {
      expect(fromBytes(key), key).to.equal(hashWithoutExpiry({ ...row, key }));
    }
    for (const key of ['\x80', 'küche', 'k'.repeat(65)]) expect(fromBytes(key), key).to.equal(undefined);
  });

  it('is given in JSON with its deadline as a time, and without one where it never expires', () => {
    const put = { kind: 'put', key: 'a', value: '1' } as const;
    expect(documentOf(rowOf(put, 7))).to.deep.equal({ key: 'a', value: '1' });
    expect(documentOf(put)).to.deep.equal({ key: 'a', value: '1' });
    for (const [expiresAtMs, expires] of [
      [0, '1970-01-01T00:00:00.000Z'],
      [1_800_000_000_123, '2027-01-15T08:00:00.123Z'],
      [Number.MAX_SAFE_INTEGER, '+275760-09-13T00:00:00.000Z'],
    ] as const) {
      expect(documentOf(rowOf({ ...put, expiresAtMs }, 7))).to.deep.equal({ key: 'a', value: '1', expires });
      expect(documentOf({ ...put, expiresAtMs })).to.deep.equal({ key: 'a', value: '1', expires });
    }
  });
});
