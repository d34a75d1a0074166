import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { QuotaKeeper } from '../../../lib/write/jobs/quota-keeper.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a quota that is used up', () => {
  it('admits 128 MiB of pages ahead of their heads in 20 s, and no more', () => {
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
    ['take', 1_000, 1_100],
    ['take', 10, 74],
    ['upkeep', 10, 42],
  ] as const) {
    it(`Q11: of ${quotaMib} MiB lets a worker's ${write} add data up to ${ceilingMib} MiB`, () => {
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
});
