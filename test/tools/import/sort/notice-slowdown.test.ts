import { expect } from 'chai';
import { MIB } from '../../../../lib/base/limits.ts';
import { noticeSlowdown } from '../../../../lib/tools/import/sort/notice-slowdown.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

interface Scenario {
  readonly isSorted?: boolean;
  /** These return how long the chunk with this index takes. */
  readonly nodeMs: (index: number) => number;
  readonly inputMs?: (index: number) => number;
}

const slowing = (index: number): number => 100 + 10 * index;

describe('the advice to sort an import', () => {
  async function adviceCount({ isSorted = false, nodeMs, inputMs = () => 0 }: Scenario): Promise<number> {
    const clock = new FakeClock();
    const random = new SeededRandom(1);
    const chunk = Buffer.alloc(MIB);
    async function* input(): AsyncGenerator<Buffer> {
      for (let index = 0; index < 200; index += 1) {
        clock.advanceSync(inputMs(index));
        chunk.write(`ue":"1"}\n{"key":"${1_000 + (isSorted ? index : random.below(1_000))}","val`);
        yield chunk;
      }
    }
    let count = 0;
    let index = 0;
    for await (const _ of noticeSlowdown(input(), clock, () => (count += 1))) {
      clock.advanceSync(nodeMs(index++));
    }
    return count;
  }

  it('comes once if the node slows down on keys in random order', async () => {
    expect(await adviceCount({ nodeMs: slowing })).to.equal(1);
  });

  for (const [reason, scenario] of Object.entries<Scenario>({
    'the keys are sorted': { isSorted: true, nodeMs: slowing },
    'the node keeps its speed': { nodeMs: () => 500 },
    'only the input slows down': { nodeMs: () => 500, inputMs: (index) => 10 * slowing(index) },
    'the import is short': { nodeMs: (index) => slowing(index) / 100 },
  })) {
    it(`does not come if ${reason}`, async () => {
      expect(await adviceCount(scenario)).to.equal(0);
    });
  }
});
