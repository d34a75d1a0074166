import { expect } from 'chai';
import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { QuotaGuard } from '../../../../lib/redis/primary/queue-limits/quota-guard.ts';
import type { WorkerWrite } from '../../../../lib/redis/primary/queue-limits/quota-margin.ts';
import { QuotaKeeper } from '../../../../lib/write/background/quota-keeper.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

describe('a quota that is used up', () => {
  let bytes: number;
  let keeper: QuotaKeeper;
  let guard: QuotaGuard;

  beforeEach(() => {
    const clock = new FakeClock();
    const meters = { choose: () => {}, sizeOf: () => ({ bytes, isCounting: false }) };
    keeper = new QuotaKeeper({ meters, clock, logger: SILENT_LOGGER });
    guard = new QuotaGuard(clock);
  });

  function reload(quotaMib = 10): void {
    const quotas = [{ name: 'team', prefixes: ['a/'], quotaBytes: quotaMib * MIB }];
    keeper.apply(quotas);
    guard.apply(quotas);
  }

  function add(write: WorkerWrite, addedBytes: number): void {
    const [quota, margin] = [keeper.usageOf('team')!, guard.marginOf('team')];
    margin.noteUsage(quota);
    quota.admit({ addedBytes, aheadBytes: 0 }, margin.admits(quota, write, addedBytes, 0));
  }

  for (const [write, quotaMib, ceilingMib] of [
    ['dequeue', 1_000, 1_100],
    ['dequeue', 10, 74],
    ['bookkeeping', 10, 74],
  ] as const) {
    it(`of ${quotaMib} MiB lets a worker's ${write} add data up to ${ceilingMib} MiB`, () => {
      bytes = ceilingMib * MIB - 1;
      reload(quotaMib);
      add(write, 1);
      bytes += 1;
      expect(() => add(write, 1))
        .to.throw()
        .with.property('code', 'quota-exceeded');
    });
  }

  describe('while workers use half of their excess', () => {
    const HALF_USED_BYTES = 42 * MIB;
    const beat = (): void => add('bookkeeping', 1);

    /** A dequeue follows each result, so the allowance of one period never runs out. */
    function storeResults(totalBytes: number): void {
      for (let storedBytes = 0; storedBytes < totalBytes; storedBytes += 16 * KIB) {
        add('bookkeeping', 16 * KIB);
        add('dequeue', 1);
      }
    }

    beforeEach(() => {
      bytes = HALF_USED_BYTES;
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
