import { expect } from 'chai';
import { RowHints } from '../../../lib/storage/sqlite/row-hints.ts';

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

  function giveAll(keyCount: number): void {
    hints.growTo(keyCount);
    for (let rowId = 1; rowId <= keyCount; rowId += 1) hints.set(`key:${rowId}`, rowId);
  }

  it('knows the row of almost every key, also on the other side of the thread', () => {
    expect(hints.find('key:1')).to.equal(0);
    giveAll(KEY_COUNT);
    expect(hintedShare(hints, KEY_COUNT)).to.be.above(0.9);
    expect(hintedShare(new RowHints(hints.shared), KEY_COUNT)).to.be.above(0.9);
  });

  it('rarely returns a hint for an unknown key', () => {
    giveAll(KEY_COUNT);
    let named = 0;
    for (let index = 0; index < KEY_COUNT; index += 1) if (hints.find(`other:${index}`) !== 0) named += 1;
    expect(named / KEY_COUNT).to.be.below(0.03);
  });

  it('gives the last row that it was told', () => {
    hints.set('key', 7);
    hints.set('key', 8);
    expect(hints.find('key')).to.equal(8);
  });

  it('keeps as many hints as it has grown for, and never shrinks', () => {
    giveAll(KEY_COUNT);
    hints.growTo(10);
    expect(hintedShare(hints, KEY_COUNT)).to.be.above(0.9);
    const small = new RowHints();
    for (let rowId = 1; rowId <= 3 * KEY_COUNT; rowId += 1) small.set(`key:${rowId}`, rowId);
    expect(hintedShare(small, 3 * KEY_COUNT)).to.be.within(0.3, 0.45);
  });

  it('rules out most unknown keys and no known one, but only while it has seen all rows', () => {
    const isRuledOut = (key: string): boolean => hints.find(key) === 0 && hints.rulesOut(key);
    const countUnder = (prefix: string): number =>
      Array.from({ length: KEY_COUNT }, (_, index) => `${prefix}:${index + 1}`).filter(isRuledOut).length;
    hints.noteComplete();
    giveAll(KEY_COUNT);
    expect(countUnder('other'), 'after growing').to.equal(0);
    hints.noteComplete();
    expect(countUnder('key')).to.equal(0);
    expect(countUnder('other')).to.be.above(0.8 * KEY_COUNT);
    hints.set('high', 2 ** 24);
    expect(isRuledOut('high')).to.equal(false);
  });

  it('has no hint for row ids that it can not hold', () => {
    for (const rowId of [-1, 0, 2 ** 24, 2 ** 32 + 1]) {
      hints.set('key', rowId);
      expect(hints.find('key'), `row ${rowId}`).to.equal(0);
    }
    hints.set('key', 2 ** 24 - 1);
    expect(hints.find('key')).to.equal(2 ** 24 - 1);
  });
});
