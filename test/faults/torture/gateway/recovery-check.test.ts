import { expect } from 'chai';

import {
  type Answer,
  type Recovery,
  checkRecovery,
  describeRecoveries,
  recoveryOf,
  unjudgedGroups,
} from './recovery-check.ts';

const FAULT = { strikeMs: 5_000, mendMs: 8_000 };

function steady(perSecond: number, fromMs: number, untilMs: number): Answer[] {
  return Array.from({ length: (perSecond * (untilMs - fromMs)) / 1_000 }, (_, index) => {
    const sentMs = fromMs + (index * 1_000) / perSecond;
    return { sentMs, answeredMs: sentMs + 1 };
  });
}

const recoveryWith = (after: readonly Answer[], beforePerSecond = 100): Recovery =>
  recoveryOf('crowd', [...after, ...steady(beforePerSecond, 0, FAULT.strikeMs)], FAULT);
const verdictOf = (recovery: Recovery): string => checkRecovery(recovery, 'frozen')?.kind ?? 'right';

describe('the recovery judge of the gateway campaign', () => {
  it('accepts half of the rate within ten seconds, and reports the figures', () => {
    const recovery = recoveryWith(steady(50, 16_000, 18_000));
    expect(verdictOf(recovery)).to.equal('right');
    expect(describeRecoveries([recovery])).to.deep.equal([
      'crowd: 100 answers a second before a fault, 50 after it, back in 1 of 1 rounds after 8981 ms',
    ]);
  });

  it('finds a rate that stays low', () => {
    expect(verdictOf(recoveryWith([]))).to.equal('late');
    expect(verdictOf(recoveryWith(steady(40, 8_000, 18_000)))).to.equal('late');
  });

  it('finds a rate that is back too late', () => {
    expect(verdictOf(recoveryWith(steady(100, 18_000, 20_000)))).to.equal('late');
  });

  it('ignores the burst of answers to calls that waited through the fault', () => {
    const burst = Array.from({ length: 100 }, () => ({ sentMs: 6_000, answeredMs: 8_100 }));
    expect(verdictOf(recoveryWith(burst))).to.equal('late');
  });

  it('says that it did not judge a group with too few answers before the fault', () => {
    const recovery = recoveryWith([], 10);
    expect(verdictOf(recovery)).to.equal('right');
    expect(describeRecoveries([recovery])[0]).to.contain('1 not judged');
    expect(unjudgedGroups([recovery])).to.deep.equal(['crowd']);
    expect(unjudgedGroups([recovery, recoveryWith([])])).to.deep.equal([]);
  });
});
