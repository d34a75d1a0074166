import { expect } from 'chai';

import type { MutationOutcome, MutationRecord } from '../../histories/history-record.ts';
import { write as put } from '../../histories/small-records.ts';
import { describeRecoveryTimes, recoveryTimeOf } from './recovery-times.ts';

const MOMENTS = { strikeMs: 100, struckMs: 110, mendMs: 2_500, healedMs: 3_000 };
const TURNS_MS = [50, 90, 2_490, 3_050];

function write(fromMs: number, untilMs: number | null, outcome: MutationOutcome = 'ok'): MutationRecord {
  return put('k', 'v', [fromMs, untilMs], null, { outcome });
}

describe('recovery times', () => {
  it('counts from the fault to the first acknowledgement of a write that was sent after it', () => {
    const writes = [
      write(105, 120),
      write(130, 140, 'failed'),
      write(150, 2_400),
      write(2_000, 2_300),
      write(2_900, 3_100),
    ];
    expect(recoveryTimeOf(writes, TURNS_MS, MOMENTS)).to.deep.equal({
      writesBackMs: 2_200,
      healingMs: 500,
      laterPauseMs: 700,
      programPauseMs: 2_400,
    });
  });

  it('gives no time if writes never came back', () => {
    const writes = [write(105, 120), write(130, null, 'unknown')];
    expect(() => recoveryTimeOf(writes, TURNS_MS, MOMENTS)).to.throw(
      'no write was acknowledged after the fault',
    );
  });

  it('reports the median and the worst', () => {
    const times = [3_000, 1_000, 2_000].map((writesBackMs) => ({
      writesBackMs,
      healingMs: 500,
      laterPauseMs: 50,
      programPauseMs: 4_000,
    }));
    expect(describeRecoveryTimes(times)).to.include('writes were back after 2.00 s (worst 3.00 s)');
  });
});
