import { expect } from 'chai';
import type { MemoryScale } from '../../../../lib/env/memory-limit.ts';
import { sleep } from '../../../../lib/env/time/clock.ts';
import { ColdReads } from '../../../../lib/storage/sqlite/read/cold-reads.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const MANY_KEYS = Array.from({ length: 64 }, (_, index) => `key ${index}`);

function coldReadsUnderTest(memoryScale: MemoryScale = 1) {
  const clock = new FakeClock();
  const thread = {
    indexes: [] as number[],
    reads: [] as (readonly string[])[],
    result: (): Promise<number> => Promise.resolve(100),
  };
  const reads = new ColdReads({
    clock,
    memoryScale,
    readInThread: (keys, index) => {
      thread.indexes.push(index);
      thread.reads.push(keys);
      return thread.result();
    },
  });
  const noteReads = (count: number, durationMs: number): void => {
    for (let done = 0; done < count; done += 1) reads.noteRead(durationMs);
  };
  return { clock, thread, reads, noteReads };
}

describe('reads from a cold disk', () => {
  it('stay on the main thread while they are fast, despite a single pause', () => {
    const { reads, noteReads } = coldReadsUnderTest();
    noteReads(100, 0.005);
    noteReads(1, 500);
    expect(reads.isCold).to.equal(false);
  });

  it('go to the thread once several were slow, those of one turn together', async () => {
    const { clock, thread, reads, noteReads } = coldReadsUnderTest();
    noteReads(5, 2);
    await clock.until(Promise.all([reads.prefetch(['a']), reads.prefetch(['b', 'c'])]));
    expect(thread.reads).to.deep.equal([['a', 'b', 'c']]);
    noteReads(100, 0.005);
    expect(reads.isCold, 'prefetched rows are always fast').to.equal(true);
  });

  for (const [memoryScale, expected] of [
    [1, [1, 2, 3, 4, 4, 1]],
    [0.5, [1, 2, 2, 2, 2, 1]],
  ] as const) {
    it(`get one more thread at a time, up to ${expected[4]} at the memory scale ${memoryScale}`, async () => {
      const { clock, thread, reads, noteReads } = coldReadsUnderTest(memoryScale);
      noteReads(5, 2);
      thread.result = () => sleep(clock, 1).then(() => 100);
      const threadCounts = [];
      for (const keyCount of [64, 64, 64, 64, 64, 1]) {
        const keys = MANY_KEYS.slice(0, keyCount);
        await clock.until(Promise.all(keys.map((key) => reads.prefetch([key]))));
        expect(thread.reads.splice(0).flat()).to.deep.equal(keys);
        threadCounts.push(new Set(thread.indexes.splice(0)).size);
      }
      expect(threadCounts).to.deep.equal(expected);
    });
  }

  for (const [what, result] of [
    ['finds the rows in memory', () => Promise.resolve(0)],
    ['fails', () => Promise.reject(new Error('no descriptor for a thread'))],
  ] as const) {
    it(`return to the main thread if the thread ${what}`, async () => {
      const { clock, thread, reads, noteReads } = coldReadsUnderTest();
      noteReads(5, 2);
      thread.result = result;
      await clock.until(reads.prefetch(MANY_KEYS));
      expect(reads.isCold).to.equal(false);
    });
  }
});
