import { expect } from 'chai';
import { encodeOperations } from '../../../lib/protocol/operation-codec.ts';
import type { Batch } from '../../../lib/protocol/operation.ts';
import { BatchReader } from '../../../lib/services/watch/batch-reader.ts';
import { ChangeFeed } from '../../../lib/services/watch/change-feed.ts';
import { KeySelection } from '../../../lib/services/watch/key-selection.ts';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('ChangeFeed, after its last watcher has left', () => {
  /** Commits before, during and after a watcher's absence, and then reads all three batches. */
  async function readAfterAbsence(absentMs: number): Promise<{ lsns: number[]; usesFiles: boolean }> {
    const clock = new FakeClock();
    const log: Batch[] = [];
    const wal = { start: { lsn: 0 }, readBatches: (afterLsn: number) => log.slice(afterLsn) };
    const batches = new BatchReader(wal as unknown as Wal);
    const feed = new ChangeFeed({ batches, clock, shownLsn: () => log.length });
    const member = { selection: new KeySelection({ prefixes: [], keys: [] }), noteMatch() {}, fail() {} };
    const commit = (): void => {
      const lsn = log.length + 1;
      const payload = encodeOperations([{ kind: 'put', key: 'a', value: 'b' }]);
      log.push({ firstLsn: lsn, lastLsn: lsn, epochNumber: 1, wallMs: 0, chain: 0, payload });
      feed.noteCommitted(log.slice(-1));
    };

    feed.add(member);
    commit();
    feed.delete(member);
    await clock.settle();
    await clock.advance(absentMs);
    commit();
    feed.add(member);
    commit();

    const lsns: number[] = [];
    const reading = batches.read(0, ({ lastLsn }) => lsns.push(lastLsn) > 0);
    await reading;
    return { lsns, usesFiles: reading !== undefined };
  }

  it('serves a watcher that returns soon from memory', async () => {
    expect(await readAfterAbsence(9_000)).to.deep.equal({ lsns: [1, 2, 3], usesFiles: false });
  });

  it('stops caching commits, and a later watcher misses none of them', async () => {
    expect(await readAfterAbsence(11_000)).to.deep.equal({ lsns: [1, 2, 3], usesFiles: true });
  });
});
