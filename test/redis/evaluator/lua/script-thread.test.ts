import { expect } from 'chai';
import { createSandbox } from 'sinon';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import type { Evaluation } from '../../../../lib/redis/evaluator/run/evaluate.ts';
import type { Fetch, Miss } from '../../../../lib/redis/evaluator/run/script-messages.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { eventually } from '../../../support/cluster.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { outputOf } from '../../gateway-process.ts';

describe('the thread for scripts', () => {
  const sandbox = createSandbox();
  let thread: ScriptThread;

  beforeEach(() => {
    thread = new ScriptThread(new FakeClock(), { lua: { stepsMax: 1_000_000, memoryMib: 64 }, msMax: 1_000 });
  });
  afterEach(async () => {
    sandbox.restore();
    await thread.stop();
  });

  it('has its own heap limit in a process that has a higher one, as the launcher gives it (slow)', async () => {
    const program = `
      const { ScriptThread } = await import('${import.meta.resolve('../../../../lib/redis/evaluator/run/script-thread.ts')}');
      const clock = { monotonicMs: () => 0, setTimer: () => ({ cancel() {} }) };
      const thread = new ScriptThread(clock, { msMax: 1_000, heapMibMax: 32 });
      const commands = Array.from({ length: 60 }, (_, index) => ['setrange', 'k', String(1e6 + index), 'x']);
      const items = new Map([['k', undefined]]);
      (await thread.untilReady()).ref();
      const reads = commands.flatMap((words) => [words, ['get', 'k']]);
      await thread.evaluate([{ commands: reads }], { items, nowMs: 0 }).catch(({ message }) => console.log(message));
      await thread.stop();`;
    const output = await outputOf(
      process.execPath,
      '--max-old-space-size=1024',
      '--input-type=module',
      '-e',
      program,
    );
    expect(output).to.contain('it has used up the memory of its thread');
  });

  it('asks for no page that it has written, unless another key or database names it', async () => {
    const misses: Miss[] = [];
    const fetch: Fetch = async (miss) => {
      misses.push(miss);
      return {};
    };
    const run = (prefix: string, value: string | undefined, argv: Argv): Promise<Evaluation> => {
      const items = new Map([[argv[1]!, value === undefined ? undefined : { value, position: '1' }]]);
      const paging = { leafBytes: 16, prefix };
      return thread.evaluate([{ commands: [argv] }], { items, nowMs: 0, paging }, { fetch });
    };
    const { writes } = await run('0/', undefined, ['rpush', 'k', ...'a b c d e f g h i j'.split(' ')]);
    const root = writes.get('k')!.value;
    expect((await run('0/', root, ['lindex', 'k', '4'])).results).to.deep.equal([['e']]);
    expect(misses).to.have.length(0);
    await run('1/', root, ['lindex', 'k', '4']);
    await run('0/', root, ['lindex', 'other', '4']);
    expect(misses).to.have.length(2);
  });

  it('keeps waiting for a row if the wake-up for the previous row comes late', async () => {
    const notify = sandbox.spy(Atomics, 'notify');
    const wakesThread = (): boolean => Atomics.notify(...notify.firstCall.args) === 1;
    const fetch: Fetch = async (miss) => {
      const key = (miss as { keys: readonly string[] }).keys[0]!;
      if (key === 'second') {
        await eventually(wakesThread);
        // Only a thread that has gone back to sleep can be woken again.
        await eventually(wakesThread, 5_000);
      }
      return { items: new Map([[key, undefined]]) };
    };
    const script = "return {redis.call('incr', 'first'), redis.call('incr', 'second')}";
    const { results, writes } = await thread.evaluate(
      [{ commands: [['eval', script, '0']] }],
      { items: new Map(), nowMs: 0 },
      { fetch },
    );
    expect(results).to.deep.equal([[[1, 1]]]);
    expect([...writes.keys()]).to.deep.equal(['first', 'second']);
  });
});
