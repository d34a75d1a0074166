import { expect } from 'chai';

import { SpareMemory } from '../../lib/base/spare-memory.ts';

describe('SpareMemory', () => {
  it('reuses a buffer once, and only if its size fits', () => {
    const spare = new SpareMemory(1_000);
    const memory = spare.take(100);
    spare.give(memory);
    expect([spare.take(101), spare.take(49)].map(({ length }) => length)).to.deep.equal([101, 49]);
    expect(spare.take(50)).to.equal(memory);
    expect(spare.take(50)).not.to.equal(memory);
  });

  it('keeps the newest ones within its bound', () => {
    const spare = new SpareMemory(250);
    const buffers = [100, 100, 100, 251].map((bytes) => spare.take(bytes));
    for (const memory of buffers) spare.give(memory);
    expect([100, 100, 100, 251].map((bytes) => buffers.indexOf(spare.take(bytes)))).to.deep.equal([
      2, 1, -1, -1,
    ]);
  });
});
