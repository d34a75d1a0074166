import { expect } from 'chai';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { WorkerWrite } from '../../../lib/write/commit-request.ts';
import { QuotaKeeper } from '../../../lib/write/background/quota-keeper.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a quota that is used up', () => {
  it('admits 128 MiB of pages ahead of their roots in 20 s, and no more', () => {
    const clock = new FakeClock();
    const keeper = new QuotaKeeper({
      meters: { choose: () => {}, sizeOf: () => ({ bytes: 100, isCounting: false }) },
      clock,
      logger: SILENT_LOGGER,
    });
    keeper.apply([{ name: 'team', prefixes: ['a/'], quotaBytes: 100 }]);
    const admit = (aheadBytes: number): void => keeper.reached('team')!.admit({ addedBytes: 0, aheadBytes });

    admit(100 * MIB);
    admit(28 * MIB);
    clock.advanceSync(19_999);
    expect(() => admit(1))
      .to.throw()
      .with.property('code', 'quota-exceeded');
    clock.advanceSync(1);
    admit(128 * MIB);
    expect(keeper.status()[0]).to.include({ refusals: 1 });
  });

  for (const [write, quotaMib, ceilingMib] of [
    ['dequeue', 1_000, 1_100],
    ['dequeue', 10, 74],
    ['bookkeeping', 10, 74],
  ] as const) {
    it(`of ${quotaMib} MiB lets a worker's ${write} add data up to ${ceilingMib} MiB`, () => {
      let bytes = ceilingMib * MIB - 1;
      const keeper = new QuotaKeeper({
        meters: { choose: () => {}, sizeOf: () => ({ bytes, isCounting: false }) },
        clock: new FakeClock(),
        logger: SILENT_LOGGER,
      });
      keeper.apply([{ name: 'team', prefixes: ['a/'], quotaBytes: quotaMib * MIB }]);
      const add = (): void => keeper.reached('team')!.admit({ addedBytes: 1, aheadBytes: 0 }, write);

      add();
      bytes += 1;
      expect(add).to.throw().with.property('code', 'quota-exceeded');
    });
  }

  describe('while workers use half of their excess', () => {
    const HALF_USED_BYTES = 42 * MIB;
    let bytes: number;
    let keeper: QuotaKeeper;

    const add = (write: WorkerWrite, addedBytes: number): void =>
      keeper.reached('team')?.admit({ addedBytes, aheadBytes: 0 }, write);
    const beat = (): void => add('bookkeeping', 1);
    const reload = (): void => keeper.apply([{ name: 'team', prefixes: ['a/'], quotaBytes: 10 * MIB }]);

    /** A dequeue follows each result, so the allowance of one period never runs out. */
    function storeResults(totalBytes: number): void {
      for (let storedBytes = 0; storedBytes < totalBytes; storedBytes += 16 * KIB) {
        add('bookkeeping', 16 * KIB);
        add('dequeue', 1);
      }
    }

    beforeEach(() => {
      bytes = HALF_USED_BYTES;
      keeper = new QuotaKeeper({
        meters: { choose: () => {}, sizeOf: () => ({ bytes, isCounting: false }) },
        clock: new FakeClock(),
        logger: SILENT_LOGGER,
      });
      reload();
    });

    it('admits 4 MiB of bookkeeping writes in sum, and leaves the rest to dequeues, also after a reload', () => {
      storeResults(4 * MIB);
      reload();
      expect(beat).to.throw().with.property('code', 'quota-exceeded');
      expect(() => add('dequeue', MIB)).not.to.throw();
    });

    it('does not count the bookkeeping writes that came earlier', () => {
      bytes = HALF_USED_BYTES - 1;
      storeResults(8 * MIB);
      bytes = HALF_USED_BYTES;
      expect(() => storeResults(4 * MIB)).not.to.throw();
    });

    for (const lowMib of [41, 1]) {
      it(`admits bookkeeping writes again if the keys took only ${lowMib} MiB in between`, () => {
        storeResults(4 * MIB);
        bytes = lowMib * MIB;
        add('dequeue', 1);
        bytes = HALF_USED_BYTES;
        expect(beat).not.to.throw();
      });
    }
  });
});
