import { expect } from 'chai';
import { ArbiterCalls } from '../../../lib/cluster/record/arbiter-calls.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { ProcessClock } from '../../faults/simulation/process-clock.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe("a node's calls of the arbiter", () => {
  let clock: FakeClock;
  let processClock: ProcessClock;
  let calls: ArbiterCalls;

  beforeEach(() => {
    clock = new FakeClock();
    processClock = new ProcessClock(
      clock,
      () => {},
      () => 0,
      1,
    );
    calls = new ArbiterCalls(processClock, new AbortController().signal);
  });

  /** Resolves with the answer, or with the message of the error. */
  function call(answerMs: number): Promise<string> {
    return calls
      .run((signal) => sleep(processClock, answerMs, signal).then(() => 'answer'))
      .catch((error: unknown) => (error as Error).message);
  }

  it('get more time from a late answer, also while they are under way', async () => {
    expect(await clock.until(call(4_000))).to.equal('no answer within 3000 ms');
    expect(await clock.until(call(4_000))).to.equal('answer');
  });

  it('get no more time from silence, and are all aborted in the end', async () => {
    for (let round = 0; round < 8; round += 1) {
      expect(await clock.until(call(600_000))).to.equal('no answer within 3000 ms');
    }
    await clock.advance(12_000);
    expect(clock.timerCount).to.equal(0);
  });

  for (const [what, answersMs, expectedMs] of [
    ['the late answer to the first', [4_000, 4_000], 4_000],
    ['the answer to the second, if the first was lost', [600_000, 10], 3_010],
  ] as const) {
    it(`are sent twice if they are hedged, and take ${what}`, async () => {
      const startMs = clock.monotonicMs();
      let sentCount = 0;
      await clock.until(calls.runHedged((signal) => sleep(processClock, answersMs[sentCount++]!, signal)));
      expect(clock.monotonicMs() - startMs).to.equal(expectedMs);
      expect(clock.timerCount).to.equal(0);
    });
  }

  it('do not time out because this process has stalled', async () => {
    const answer = call(3_500);
    processClock.freeze();
    await clock.advance(5_000);
    processClock.thaw();
    expect(await clock.until(answer)).to.equal('answer');
  });
});
