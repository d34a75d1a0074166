import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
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
    const admit = (aheadBytes: number): void =>
      keeper.usageOf('team')!.admit({ addedBytes: 0, aheadBytes }, false);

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
});
