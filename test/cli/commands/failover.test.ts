import { expect } from 'chai';
import { Command } from 'commander';
import { addFailoverCommand } from '../../../lib/cli/commands/failover.ts';
import { type FakeNode, startFakeNode } from '../../client/admin/fake-node.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

describe('failover pause and resume', () => {
  let node: FakeNode;
  let context: TestContext;
  let answer: unknown;

  beforeEach(async () => {
    context = createTestContext();
    node = await startFakeNode((_request, response) => response.end(JSON.stringify(answer)));
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await node.close();
  });

  async function run(...args: readonly string[]): Promise<void> {
    const program = new Command('shiplog').exitOverride();
    addFailoverCommand(program, context);
    await program.parseAsync(['failover', ...args, '--url', node.url], { from: 'user' });
  }

  it('says that all members have the change', async () => {
    answer = { isPaused: true, unreached: [] };
    await run('pause');
    answer = { isPaused: false, unreached: [] };
    await run('resume');
    expect(node.requests).to.deep.equal(['POST /admin/failover/pause', 'POST /admin/failover/resume']);
    expect(context.said.stderr).to.equal(
      '✓ automatic failover is paused on all members\n✓ automatic failover is resumed on all members\n',
    );
    expect(context.exitCode).to.equal(undefined);
  });

  it('names the members that were not reached, and exits with 75', async () => {
    answer = { isPaused: true, unreached: ['b', 'c'] };
    await run('pause');
    expect(context.said.stderr).to.include('the pause has not reached b, c').and.not.include('✓');
    expect(context.exitCode).to.equal(75);
  });

  it('prints the answer with --json, and keeps the exit code', async () => {
    answer = { isPaused: true, unreached: ['b'] };
    await run('resume', '--json');
    expect(JSON.parse(context.said.stdout)).to.deep.equal(answer);
    expect(context.exitCode).to.equal(75);
  });

  it("does not take another server's answer for success", async () => {
    answer = null;
    expect(await rejectionOf(run('pause'))).to.include({ code: 'peer-protocol' });
  });
});
