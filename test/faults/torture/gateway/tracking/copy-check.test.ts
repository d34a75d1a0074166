import { expect } from 'chai';

import { type Copy, checkCopy } from './copy-check.ts';

const CHANGES = [
  { key: 'other', value: 9, acknowledgedMs: 0 },
  { key: 'key', value: 1, acknowledgedMs: 0 },
  { key: 'key', value: 2, acknowledgedMs: 2_000 },
  { key: 'key', value: 3, acknowledgedMs: 2_900 },
];
const ALWAYS_MS = Array.from({ length: 200 }, (_, index) => 50 * index);

function judge(copy: Partial<Copy>, aliveMs = ALWAYS_MS): string | undefined {
  const whole = { key: 'key', value: 1, fromMs: 100, untilMs: Infinity, ...copy };
  return checkCopy(whole, CHANGES, aliveMs, 'the client')?.detail;
}

describe('the judge of tracking clients', () => {
  it('accepts a copy that ends within a second after the change', () => {
    expect(judge({ untilMs: 3_000 })).to.equal(undefined);
  });

  it('accepts a current copy of any age', () => {
    expect(judge({ value: 3 })).to.equal(undefined);
  });

  it('finds a copy that outlasts the first later change by more than a second', () => {
    expect(judge({ untilMs: 3_100 })).to.equal('the client kept 1 for 1100 ms after 2 was acknowledged');
  });

  it('finds a copy that is never invalidated', () => {
    expect(judge({})).to.include('kept 1');
  });

  it('counts from the reply if that came after the change', () => {
    expect(judge({ fromMs: 5_000, untilMs: 5_900 })).to.equal(undefined);
    expect(judge({ fromMs: 5_000, untilMs: 6_100 })).to.include('1100 ms');
  });

  it('leaves out the time in which the gateway was frozen, and no more', () => {
    const aliveMs = ALWAYS_MS.filter((timeMs) => timeMs <= 2_000 || timeMs >= 6_000);
    expect(judge({ untilMs: 6_500 }, aliveMs)).to.equal(undefined);
    expect(judge({ untilMs: 7_000 }, aliveMs)).to.include('kept 1');
  });
});
