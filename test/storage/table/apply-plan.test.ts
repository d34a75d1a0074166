import { expect } from 'chai';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import { UNKNOWN_COST, WRITER_CACHE_BYTES, planApplying } from '../../../lib/storage/table/apply-plan.ts';

const FAST = { bytesPerMs: (20 * MIB) / 1_000, amplification: 2 };
const SLOW = { bytesPerMs: MIB / 1_000, amplification: 2 };

describe('the plan for applying', () => {
  it('keeps the backlog of a small table short, however fast the store is', () => {
    expect(planApplying(10 * MIB, FAST)).to.include({ gatherFactor: 1, backlogTargetBytes: 32 * MIB });
  });

  it('gives a large table large transactions, within the limit of memory', () => {
    expect(planApplying(100_000 * MIB, FAST)).to.deep.equal({
      gatherFactor: 4,
      buffersMax: 8,
      transactionBytesMax: Infinity,
      backlogTargetBytes: 128 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });

  it('shortens transactions that write many pages, or whose cost is not known yet', () => {
    expect(planApplying(100_000 * MIB, { ...FAST, amplification: 10 })).to.include({ buffersMax: 2 });
    expect(planApplying(100_000 * MIB, UNKNOWN_COST)).to.include({ gatherFactor: 1, buffersMax: 1 });
  });

  it('cuts a transaction within a buffer if the keys of a large table share no pages', () => {
    const scattered = { ...FAST, amplification: 16 };
    expect(planApplying(100_000 * MIB, scattered)).to.include({ transactionBytesMax: 2.5 * MIB });
    expect(planApplying(100_000 * MIB, UNKNOWN_COST)).to.include({ transactionBytesMax: 2 * MIB });
    expect(planApplying(10 * MIB, scattered)).to.include({ transactionBytesMax: Infinity });
  });

  it("keeps the pages of a scattered transaction within the writer's cache, however small its rows are", () => {
    for (const amplification of [11, 27, 400]) {
      const { transactionBytesMax } = planApplying(100_000 * MIB, { ...FAST, amplification });
      expect(transactionBytesMax * amplification).to.be.within(
        WRITER_CACHE_BYTES / 2,
        0.9 * WRITER_CACHE_BYTES,
      );
    }
  });

  it('shortens the transactions of a slow store, but keeps the limit at which commits would stall', () => {
    expect(planApplying(100_000 * MIB, SLOW)).to.deep.equal({
      gatherFactor: 1,
      buffersMax: 1,
      transactionBytesMax: Infinity,
      backlogTargetBytes: 32 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });
});
