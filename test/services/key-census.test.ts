import { expect } from 'chai';
import { KeyCensus } from '../../lib/services/keys/key-census.ts';
import type { Clock } from '../../lib/env/time/clock.ts';
import type { Engine } from '../../lib/storage/engine.ts';

describe("a node's count of keys, if it takes a second", () => {
  for (const [count, oldestMs] of [
    [500, 10_000],
    [5_000_000, 200_000],
  ] as const) {
    it(`is repeated after ${oldestMs} ms for ${count} keys`, async () => {
      let nowMs = 0;
      const beginningsMs: number[] = [];
      const scan = async (): Promise<{ count: number }> => {
        beginningsMs.push(nowMs);
        nowMs += 1_000;
        return { count };
      };
      const census = new KeyCensus({ monotonicMs: () => nowMs } as Clock);
      for (; beginningsMs.length < 2; nowMs += 1_000) {
        await census.refresh({ store: { scan } } as unknown as Engine);
      }
      expect(beginningsMs).to.deep.equal([0, oldestMs]);
    });
  }
});
