import { expect } from 'chai';

import { firstTimeoutMsFor } from './crowd.ts';

const calls = (count: number, durationMs: number): number[] =>
  Array.from({ length: count }, () => durationMs);

describe("the timeout of a crowd's first attempts", () => {
  it('is 0.1 s on a fast machine, also after a few slow calls', () => {
    expect(firstTimeoutMsFor([...calls(4, 650), ...calls(46, 8)])).to.equal(100);
  });

  it('is long enough for most calls on a slow machine', () => {
    expect(firstTimeoutMsFor([...calls(20, 300), ...calls(30, 150)])).to.equal(300);
  });

  it('leaves time for three more attempts in the same second', () => {
    expect(firstTimeoutMsFor(calls(50, 5_000))).to.equal(700);
    expect(firstTimeoutMsFor([])).to.equal(700);
  });
});
