import { expect } from 'chai';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import { planApplying } from '../../../lib/storage/table/apply-plan.ts';

const FAST = (20 * MIB) / 1_000;
const SLOW = MIB / 1_000;

describe('the plan for applying', () => {
  it('keeps the backlog of a small table short, however fast the store is', () => {
    expect(planApplying(10 * MIB, FAST)).to.include({ gatherFactor: 1, backlogTargetBytes: 32 * MIB });
  });

  it('gives a large table large transactions, within the limit of memory', () => {
    expect(planApplying(100_000 * MIB, FAST)).to.deep.equal({
      gatherFactor: 4,
      buffersMax: 8,
      backlogTargetBytes: 128 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });

  it('shortens the transactions of a slow store, but keeps the limit at which commits would stall', () => {
    expect(planApplying(100_000 * MIB, SLOW)).to.deep.equal({
      gatherFactor: 1,
      buffersMax: 1,
      backlogTargetBytes: 32 * MIB,
      backlogBytesMax: LIMITS.unappliedBytesMax,
    });
  });
});
