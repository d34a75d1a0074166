import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { ScriptCache } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { pause } from '../../../support/cluster.ts';
import { type Machine, MemoryCluster } from '../../../support/memory-cluster.ts';
import { documentOf, executeRedis } from './redis-request.ts';

describe("the runs of an evaluation batch in the primary's threads", () => {
  const sandbox = createSandbox();
  let cluster: MemoryCluster;
  let machine: Machine;

  beforeEach(async () => {
    cluster = new MemoryCluster();
    machine = cluster.machine('primary');
    await machine.start();
  });
  afterEach(async () => {
    sandbox.restore();
    await cluster.stopAllWithThreads();
  });

  it('are one for many scripts that each read a few undeclared keys (slow)', () =>
    expectOneRun(
      "return redis.call('exists', ARGV[1] .. ':lock') + redis.call('exists', ARGV[1] .. ':parent')",
    ));

  it('are one for many scripts that each delete a few undeclared keys (slow)', () =>
    expectOneRun("return redis.call('del', ARGV[1], ARGV[1] .. ':logs')"));

  async function expectOneRun(source: string): Promise<void> {
    const evaluate = sandbox.spy(ScriptThread.prototype, 'evaluate');
    const commands = Array.from(
      { length: 20 },
      (_, job) => `eval ${new ScriptCache().shaOf(source)} 0 ${job}`,
    );
    const document = { ...documentOf(commands), scripts: [source] };
    const sending = executeRedis(machine.node, [], { document });
    // The fake clock stands still while the real thread works.
    while (evaluate.callCount === 0) await cluster.clock.advance(0).then(() => pause(5));
    expect(await evaluate.firstCall.returnValue).to.include({ isIncomplete: false });
    await cluster.clock.until(sending);
    expect(evaluate.callCount).to.equal(1);
  }
});
