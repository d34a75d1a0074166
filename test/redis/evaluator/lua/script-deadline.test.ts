import { expect } from 'chai';
import { RealClock } from '../../../../lib/env/time/real-clock.ts';
import { cpuMsOf, setScriptDeadline } from '../../../../lib/redis/evaluator/run/script-deadline.ts';
import type { Fetch } from '../../../../lib/redis/evaluator/run/script-messages.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

describe('the time limit of a script', () => {
  /** Returns when a script is ended, if its thread gets this share of a processor. */
  async function endMsWith(cpuShare: number, limitMs = 1_000): Promise<number> {
    const clock = new FakeClock();
    const startMs = clock.monotonicMs();
    const cpuMs = (): Promise<number> => Promise.resolve((clock.monotonicMs() - startMs) * cpuShare);
    await clock.until(new Promise<void>((resolve) => void setScriptDeadline(clock, limitMs, resolve, cpuMs)));
    return clock.monotonicMs() - startMs;
  }

  it('ends a script on time on an idle machine', async () => {
    expect(await endMsWith(1)).to.equal(1_000);
  });

  it('does not count the time in which other programs have the processor', async () => {
    expect(await endMsWith(0.25)).to.be.within(4_000, 4_050);
  });

  it('ends a script that gets no processor after five times its limit', async () => {
    expect(await endMsWith(0)).to.equal(5_000);
  });

  it('lets a script with a short limit wait for a busy machine, but not compute for longer', async () => {
    expect(await endMsWith(0.02, 100)).to.equal(3_000);
    expect(await endMsWith(1, 100)).to.equal(100);
  });

  it('ends a script after five times its limit if its thread tells no processor time', async () => {
    const clock = new FakeClock();
    const startMs = clock.monotonicMs();
    const silence = (): Promise<number> => new Promise(() => {});
    await clock.until(new Promise<void>((resolve) => void setScriptDeadline(clock, 1_000, resolve, silence)));
    expect(clock.monotonicMs() - startMs).to.equal(5_000);
  });

  it('gives each script of a transaction the whole time (slow)', async () => {
    const thread = new ScriptThread(new RealClock(), {
      lua: { stepsMax: 1e9, memoryMib: 64 },
      msMax: 60_000,
    });
    const run = (count: number, msMax?: number): Promise<unknown> => {
      const commands = Array.from({ length: count }, () => ['eval', 'for i = 1, 2e6 do end', '0']);
      return thread.evaluate([{ commands }], { items: new Map(), nowMs: 0 }, { msMax });
    };
    const worker = await thread.untilReady();
    try {
      const before = await worker.cpuUsage();
      await run(1);
      await run(24, 6 * cpuMsOf(await worker.cpuUsage(before)));
    } finally {
      await thread.stop();
    }
  });

  it('does not count the work of the main thread (slow)', async () => {
    const clock = new FakeClock();
    const thread = new ScriptThread(clock, {
      lua: { stepsMax: 1_000_000, memoryMib: 64 },
      msMax: 300,
      countsWaits: true,
    });
    const fetchAfterOtherWork: Fetch = async () => {
      const start = process.threadCpuUsage();
      while (process.threadCpuUsage(start).user < 400_000);
      await clock.advance(400);
      return { items: new Map([['key', undefined]]) };
    };
    try {
      const { results } = await thread.evaluate(
        [{ commands: [['eval', "return redis.call('exists', 'key')", '0']] }],
        { items: new Map(), nowMs: 0 },
        { fetch: fetchAfterOtherWork },
      );
      expect(results).to.deep.equal([[0]]);
    } finally {
      await thread.stop();
    }
  });
});
