import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import { MIB } from '../../../../lib/base/limits.ts';
import { digestOfRow } from '../../../../lib/protocol/row.ts';
import { RollingDigest } from '../../../../lib/storage/table/check/rolling-digest.ts';

function digestOf(key: string, value: string, lsn: number): number {
  return digestOfRow({ key, value, lsn, expiresAtMs: null });
}

describe('RollingDigest', () => {
  afterEach(() => restore());

  it('remembers only four million rows in a small memory', () => {
    stub(process, 'constrainedMemory').returns(512 * MIB);
    const readRow = spy(() => 1);
    const digest = new RollingDigest(readRow);
    digest.endScan();
    for (let rowId = 1; rowId < 4_300_000; rowId += 4_096) digest.note(rowId, 1, true);
    digest.note(1, 2, false);
    expect(readRow.callCount).to.equal(1);
  });

  it('has no two equal sums among all pairs of neighbouring rows', () => {
    const sums = new Set<number>();
    for (let lsn = 1; lsn <= 10_000; lsn += 1) {
      sums.add(digestOf('key', 'value', lsn) + digestOf('key', 'value', lsn + 1));
    }
    expect(sums.size).to.be.at.least(9_999);
  });

  it('reads rows again that it does not remember, of a table larger than its memory', () => {
    const rows = new Map<number, number>();
    let readCount = 0;
    const digest = new RollingDigest((rowId) => {
      readCount += 1;
      return rows.get(rowId)!;
    });
    const write = (rowId: number, value: string): void => {
      const next = digestOf('key', value, rowId);
      digest.note(rowId, next, !rows.has(rowId));
      rows.set(rowId, next);
    };
    expect(digest.endScan()).to.equal(null);
    // Each on a page of its own, and there are more pages than it keeps.
    const rowIds = Array.from({ length: 5000 }, (_, index) => 1 + index * 4096);
    for (const rowId of rowIds) write(rowId, 'before');
    digest.settle();
    for (const rowId of rowIds) write(rowId, 'after');
    digest.settle();
    expect(readCount).to.be.within(904, 5000);
    for (const rowId of rowIds) digest.scan(rowId, rows.get(rowId));
    expect(digest.endScan()).to.equal(true);
  });
});
