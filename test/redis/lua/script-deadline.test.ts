import { expect } from 'chai';
import { setScriptDeadline } from '../../../lib/evaluator/run/script-deadline.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the time limit of a script', () => {
  /** Returns when a script with a limit of 1 s is ended, if the gateway gets this share of a processor. */
  async function endMsWith(cpuShare: number): Promise<number> {
    const clock = new FakeClock();
    const startMs = clock.monotonicMs();
    const cpuMs = (): number => clock.monotonicMs() * cpuShare;
    await clock.until(new Promise<void>((resolve) => void setScriptDeadline(clock, 1_000, resolve, cpuMs)));
    return clock.monotonicMs() - startMs;
  }

  it('ends a script on time on an idle machine, even if other threads of the gateway work too', async () => {
    expect([await endMsWith(1), await endMsWith(2)]).to.deep.equal([1_000, 1_000]);
  });

  it('does not count the time in which other programs have the processor', async () => {
    expect(await endMsWith(0.25)).to.be.within(4_000, 4_050);
  });

  it('ends a script that gets no processor after five times its limit', async () => {
    expect(await endMsWith(0)).to.equal(5_000);
  });
});
