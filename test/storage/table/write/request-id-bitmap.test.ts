import { expect } from 'chai';
import { RequestIdBitmap } from '../../../../lib/storage/table/write/request-id-bitmap.ts';

function orderedId(count: number): Buffer {
  const id = Buffer.alloc(16, 0xab);
  id.writeUIntBE(count, 10, 6);
  return id;
}

describe('a bitmap of request ids', () => {
  it('has every id that was added, and tells apart ids that differ only at their end', () => {
    const bitmap = new RequestIdBitmap(1024);
    const counts = Array.from({ length: 2_000 }, (_, count) => count);
    const added = counts.slice(0, 1_000);
    for (const count of added) bitmap.add(Buffer.concat([Buffer.alloc(3), orderedId(count)]), 3);
    expect(counts.filter((count) => bitmap.mayHave(orderedId(count)))).to.deep.equal(added);
    bitmap.clear();
    expect(counts.filter((count) => bitmap.mayHave(orderedId(count)))).to.deep.equal([]);
  });

  it('has ids that are whole hashes, beside those that end in a count', () => {
    const bitmap = new RequestIdBitmap(1024);
    const hashed = Buffer.alloc(16, 0x5c);
    bitmap.add(orderedId(1), 0);
    expect(bitmap.mayHave(hashed)).to.equal(false);
    bitmap.add(hashed, 0);
    bitmap.add(orderedId(2), 0);
    expect([hashed, orderedId(1)].map((id) => bitmap.mayHave(id))).to.deep.equal([true, true]);
  });
});
