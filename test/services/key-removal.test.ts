import { expect } from 'chai';
import { ShiplogError } from '../../lib/base/errors.ts';
import { type RemovalDependencies, deleteKeys } from '../../lib/services/keys/key-removal.ts';
import { sleep } from '../../lib/env/time/clock.ts';
import { FakeClock } from '../support/fake-clock.ts';

const PAGE_COUNT = 95;

describe('the pauses of a range delete', () => {
  /** Deletes pages of one key, and returns after which pages the deletion waited for SQLite. */
  async function pausesOf(sqlite: { busyUntilMs: number; isFull?: boolean }): Promise<readonly number[]> {
    const clock = new FakeClock();
    const idleAtMs = clock.monotonicMs() + sqlite.busyUntilMs;
    const pauses = new Set<number>();
    let pageCount = 0;
    const scan = async (name: string): Promise<unknown> => {
      if (name === 'rowIds') return { rowIds: new Float64Array((PAGE_COUNT - 1) * 1_024), rest: undefined };
      if (name === 'keyPage' && pageCount > 0) return { lsn: 1, entries: [], isLast: true };
      pageCount += 1;
      const key = `key ${pageCount}`;
      return name === 'keyPage' ? { lsn: 1, entries: [{ key }], isLast: false } : { lsn: 1, keys: [key] };
    };
    const appliedThrough = (_lsn: number, signal: AbortSignal): Promise<void> => {
      pauses.add(pageCount);
      return sleep(clock, Math.max(1, idleAtMs - clock.monotonicMs()), signal);
    };
    const refuse = (): Promise<void> => Promise.reject(new ShiplogError('disk-full', 'the disk is full'));
    const dependencies = {
      clock,
      listed: { store: { scan } },
      table: { visible: { lsn: 1 }, appliedThrough, appliedOrFull: sqlite.isFull ? refuse : appliedThrough },
      deleteFound: async () => ({ deleted: 1, position: null }),
    };
    const deleteAll = async (): Promise<number> => {
      let total = 0;
      for await (const { deleted } of deleteKeys(dependencies as unknown as RemovalDependencies, {})) {
        total = deleted;
      }
      return total;
    };
    expect(await clock.until(deleteAll())).to.equal(PAGE_COUNT);
    return [...pauses];
  }

  it('are rare while SQLite keeps up', async () => {
    expect(await pausesOf({ busyUntilMs: 0 })).to.deep.equal([32, 64]);
  });

  it('follow each page until a slow SQLite has caught up', async () => {
    expect(await pausesOf({ busyUntilMs: 3_500 })).to.deep.equal([32, 33, 34, 35, 67]);
  });

  it('stay rare on a full disk', async () => {
    expect(await pausesOf({ busyUntilMs: 60_000, isFull: true })).to.deep.equal([32, 64]);
  });
});
