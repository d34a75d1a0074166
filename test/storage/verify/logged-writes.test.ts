import { expect } from 'chai';
import { encodeOperations } from '../../../lib/protocol/operation-codec.ts';
import { type LastWrite, LoggedWrites, hashOf } from '../../../lib/storage/verify/logged-writes.ts';
import type { FrameRecord } from '../../../lib/storage/wal/segment-reader.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

const KEYS = 30_000;

describe('LoggedWrites', () => {
  it('has the last write of each key, as a Map has', () => {
    const random = new SeededRandom(1);
    const writes = new LoggedWrites({ appliedLsn: Infinity, comparesValues: true });
    const expected = new Map<string, LastWrite>();
    for (let lsn = 2 ** 40; lsn < 2 ** 40 + 2 * KEYS; lsn += 1) {
      const key = `é${random.below(KEYS)}`;
      const isDelete = random.below(4) === 0;
      const expiresAtMs = isDelete || random.below(2) === 0 ? null : 4e12 + random.below(1_000);
      const put = {
        kind: 'put',
        key,
        value: String(lsn),
        ...(expiresAtMs !== null && { expiresAtMs }),
      } as const;
      const payload = encodeOperations([isDelete ? { kind: 'delete', key } : put]);
      writes.add({ header: { firstLsn: lsn, operationCount: 1 }, payload } as FrameRecord);
      expected.set(key, { lsn, expiresAtMs, isDelete, valueHash: isDelete ? undefined : hashOf(put.value) });
    }
    const deleteCount = [...expected.values()].filter(({ isDelete }) => isDelete).length;
    expect(writes.countRest()).to.deep.equal({ putCount: expected.size - deleteCount, deleteCount });
    for (let index = 0; index < KEYS; index += 1) {
      expect(writes.take(`é${index}`)).to.deep.equal(expected.get(`é${index}`));
      expect(writes.take(`é${index}`)).to.equal(undefined);
    }
    expect(writes.countRest()).to.deep.equal({ putCount: 0, deleteCount: 0 });
  });
});
