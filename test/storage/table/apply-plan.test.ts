import { expect } from 'chai';
import { GIB, LIMITS, MIB } from '../../../lib/base/limits.ts';
import {
  type ApplyConditions,
  type ApplyCost,
  type ApplyPlan,
  NO_WRITES,
  UNKNOWN_COST,
  WRITER_CACHE_BYTES,
  backlogBytesMaxAt,
  planApplying,
  writeRateOf,
} from '../../../lib/storage/table/apply-plan.ts';
import { LogWriter, put } from '../../support/log-writer.ts';

const FAST = { bytesPerMs: (20 * MIB) / 1_000, amplification: 2 };
const SLOW = { bytesPerMs: MIB / 1_000, amplification: 2 };

const BUSY = { operationsPerMs: 10, bytesPerMs: 3_000 };

function planFor(tableBytes: number, cost: ApplyCost, others: Partial<ApplyConditions> = {}): ApplyPlan {
  const usual = { freeDiskBytes: Infinity, memoryScale: 1, isMetered: false, rate: NO_WRITES } as const;
  return planApplying({ ...usual, tableBytes, cost, ...others });
}

describe('the plan for applying', () => {
  it('keeps the backlog of a small table short, however fast the store is', () => {
    expect(planFor(10 * MIB, FAST)).to.include({ gatherFactor: 1, backlogTargetBytes: 32 * MIB });
  });

  it('gives a large table large transactions, within the limit of memory', () => {
    expect(planFor(100_000 * MIB, FAST)).to.deep.equal({
      gatherFactor: 4,
      buffersMax: 8,
      transactionBytesMax: Infinity,
      backlogTargetBytes: 128 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });

  it('shortens transactions that write many pages, or whose cost is not known yet', () => {
    expect(planFor(100_000 * MIB, { ...FAST, amplification: 10 })).to.include({ buffersMax: 2 });
    expect(planFor(100_000 * MIB, UNKNOWN_COST)).to.include({ gatherFactor: 1, buffersMax: 1 });
  });

  it('cuts a transaction within a buffer if the keys of a large table share no pages', () => {
    const scattered = { ...FAST, amplification: 16 };
    expect(planFor(100_000 * MIB, scattered)).to.include({ transactionBytesMax: 2.5 * MIB });
    expect(planFor(100_000 * MIB, UNKNOWN_COST)).to.include({ transactionBytesMax: 2 * MIB });
    expect(planFor(10 * MIB, scattered)).to.include({ transactionBytesMax: Infinity });
  });

  it("keeps the pages of a scattered transaction within the writer's cache, however small its rows are", () => {
    for (const amplification of [11, 27, 400]) {
      const { transactionBytesMax } = planFor(100_000 * MIB, { ...FAST, amplification });
      expect(transactionBytesMax * amplification).to.be.within(
        WRITER_CACHE_BYTES / 2,
        0.9 * WRITER_CACHE_BYTES,
      );
    }
  });

  it('shortens the transactions of a slow store, but keeps the limit at which commits would stall', () => {
    expect(planFor(100_000 * MIB, SLOW)).to.deep.equal({
      gatherFactor: 1,
      buffersMax: 1,
      transactionBytesMax: Infinity,
      backlogTargetBytes: 32 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });

  it('gathers writes that will share pages, however slow or costly the last transaction was', () => {
    for (const cost of [FAST, SLOW, UNKNOWN_COST]) {
      expect(planFor(400 * MIB, cost, { rate: BUSY })).to.deep.equal({
        gatherFactor: 16,
        buffersMax: 8,
        transactionBytesMax: Infinity,
        backlogTargetBytes: 128 * MIB,
        backlogBytesMax: LIMITS.unappliedBytesMax,
      });
    }
    expect(planFor(100 * MIB, UNKNOWN_COST, { rate: BUSY })).to.include({ gatherFactor: 4, buffersMax: 4 });
  });

  for (const [when, conditions] of [
    ['the table is small', { tableBytes: 50 * MIB }],
    ['the writes are few', { rate: { operationsPerMs: 1, bytesPerMs: 300 } }],
    ['the table has far more pages than writes fit into memory', { tableBytes: 4 * GIB }],
    [
      'the pages would take over 1 GiB',
      { tableBytes: 2 * GIB, rate: { operationsPerMs: 50, bytesPerMs: 3_000 } },
    ],
    ['the pages would take much of the free disk', { freeDiskBytes: GIB }],
    ['quotas or eviction need the sizes', { isMetered: true }],
  ] as const) {
    it(`does not gather if ${when}`, () => {
      const plan = planFor(400 * MIB, UNKNOWN_COST, { rate: BUSY, ...conditions });
      expect(plan).to.include({ gatherFactor: 1, buffersMax: 1 });
    });
  }

  it('shrinks transactions and the backlog with the memory, whether it gathers or not', () => {
    for (const rate of [BUSY, NO_WRITES]) {
      const plans = ([0.5, 0.25] as const).map((memoryScale) =>
        planFor(200 * MIB, FAST, { rate, memoryScale }),
      );
      expect(plans[0]).to.include({ buffersMax: 4, backlogTargetBytes: 64 * MIB, backlogBytesMax: 96 * MIB });
      expect(plans[1]).to.include({ buffersMax: 2, backlogTargetBytes: 32 * MIB, backlogBytesMax: 64 * MIB });
    }
    expect([backlogBytesMaxAt(1), backlogBytesMaxAt(0.5)]).to.deep.equal([
      LIMITS.unappliedBytesMax,
      96 * MIB,
    ]);
  });

  it('takes the rate of writes from their timestamps, over at least a second', () => {
    const log = new LogWriter();
    const batchAt = (wallMs: number) => ({ ...log.write(put('a', ''), put('b', '')), wallMs });
    expect(writeRateOf([batchAt(0), batchAt(4_000)], 400)).to.deep.equal({
      operationsPerMs: 0.001,
      bytesPerMs: 0.1,
    });
    expect(writeRateOf([batchAt(0)], 400)).to.deep.equal({ operationsPerMs: 0.002, bytesPerMs: 0.4 });
  });
});
