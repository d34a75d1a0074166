import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { MIB } from '../../../../lib/base/limits.ts';
import { RowHints } from '../../../../lib/storage/sqlite/read/row-hints.ts';

const KEY_COUNT = 200_000;

function hintedShare(hints: RowHints, keyCount: number): number {
  let found = 0;
  for (let rowId = 1; rowId <= keyCount; rowId += 1) if (hints.find(`key:${rowId}`) === rowId) found += 1;
  return found / keyCount;
}

describe('RowHints', () => {
  let hints: RowHints;

  beforeEach(() => {
    hints = new RowHints();
  });

  afterEach(() => restore());

  function giveAll(keyCount: number): void {
    for (let rowId = 1; rowId <= keyCount; rowId += 1) hints.add(`key:${rowId}`, rowId);
  }

  it('knows the row of almost every key, also on the other side of the thread', () => {
    expect(hints.find('key:1')).to.equal(0);
    giveAll(KEY_COUNT);
    expect(hintedShare(hints, KEY_COUNT)).to.be.above(0.99);
    expect(hintedShare(new RowHints(hints.shared), KEY_COUNT)).to.be.above(0.99);
  });

  it('stays within 32 MiB of a small memory, and still knows most rows', () => {
    stub(process, 'constrainedMemory').returns(512 * MIB);
    hints = new RowHints();
    giveAll(2_200_000);
    expect(Buffer.from(hints.shared, 32 * MIB, MIB).equals(Buffer.alloc(MIB))).to.equal(true);
    expect(hintedShare(hints, KEY_COUNT)).to.be.above(0.98);
  });

  it('rarely returns a hint for an unknown key', () => {
    giveAll(KEY_COUNT);
    let named = 0;
    for (let index = 0; index < KEY_COUNT; index += 1) if (hints.find(`other:${index}`) !== 0) named += 1;
    expect(named / KEY_COUNT).to.be.below(0.001);
  });

  it('gives the last row that it was told', () => {
    hints.set('key', 7);
    hints.set('key', 8);
    expect(hints.find('key')).to.equal(8);
  });

  it('rules out most unknown keys and no known one, once it has seen all rows', () => {
    const isRuledOut = (key: string): boolean => hints.find(key) === 0 && hints.rulesOut(key);
    const countUnder = (prefix: string): number =>
      Array.from({ length: KEY_COUNT }, (_, index) => `${prefix}:${index + 1}`).filter(isRuledOut).length;
    giveAll(KEY_COUNT);
    expect(countUnder('other')).to.equal(0);
    hints.noteComplete();
    expect(countUnder('key')).to.equal(0);
    expect(countUnder('other')).to.be.above(0.9 * KEY_COUNT);
    for (let rowId = 1; rowId <= KEY_COUNT; rowId += 2) hints.remove(`key:${rowId}`, rowId);
    const remaining = Array.from({ length: KEY_COUNT / 2 }, (_, index) => `key:${2 * index + 2}`);
    expect(remaining.filter(isRuledOut)).to.deep.equal([]);
  });

  it('has room for the rows of a table in which a million have come and gone', () => {
    hints.noteComplete();
    for (let rowId = 1; rowId <= 1_000_000; rowId += 1) {
      hints.add(`key:${rowId}`, rowId);
      hints.remove(`key:${rowId - 1_000}`, rowId - 1_000);
    }
    expect([hints.find('key:999000'), hints.find('key:999001')]).to.deep.equal([0, 999_001]);
    expect(hints.rulesOut('key:999000')).to.equal(true);
  });

  it('holds the row ids of any age, and rules out no key whose id it can not hold', () => {
    hints.noteComplete();
    for (const rowId of [2 ** 24, 2 ** 31, 2 ** 32, 2 ** 46 - 1]) {
      hints.set('key', rowId);
      expect(hints.find('key')).to.equal(rowId);
    }
    for (const rowId of [-1, 0, 2 ** 46]) {
      hints.set(`key ${rowId}`, rowId);
      expect([hints.find(`key ${rowId}`), hints.rulesOut(`key ${rowId}`)]).to.deep.equal([0, false]);
    }
  });
});
