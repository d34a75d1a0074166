import { expect } from 'chai';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
import { BatchReader } from '../../../lib/services/watch/batch-reader.ts';

describe('BatchReader', () => {
  it('keeps recent batches intact although the log reuses their memory', async () => {
    const reader = new BatchReader({} as Wal);
    const payload = Buffer.from('first');
    reader.keep([{ firstLsn: 1, lastLsn: 1, epochNumber: 1, wallMs: 0, chain: 0, payload }]);
    payload.write('other');
    const seen: string[] = [];
    await reader.read(0, (batch) => seen.push(batch.payload.toString()) > 0);
    expect(seen).to.deep.equal(['first']);
  });
});
