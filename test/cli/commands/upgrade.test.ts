import { expect } from 'chai';
import { Command } from 'commander';
import { messageOf } from '../../../lib/base/errors.ts';
import { addUpgradeCommand } from '../../../lib/cli/commands/upgrade.ts';
import { startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { createTestContext } from '../test-context.ts';

describe('shiplog upgrade finish', () => {
  async function finishWith(waiting: readonly string[]): Promise<string> {
    const status = { formats: { allowed: [], waiting, olderNodes: [] } };
    const node = await startFakeNode(tableRoute({ status, members: () => [node.url] }));
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = new Command('shiplog').exitOverride();
    addUpgradeCommand(program, context);
    const said = await program
      .parseAsync(['upgrade', 'finish', '--force'], { from: 'user' })
      .then(() => context.said.stderr, messageOf);
    await context.environment.transport.close();
    await node.close();
    return said;
  }

  it('has nothing to finish in a cluster of this release', async () => {
    expect(await finishWith([])).to.include('there is nothing to finish');
  });

  it("leaves another release's waiting formats to the command of that release", async () => {
    expect(await finishWith(['pages']))
      .to.include('nothing was changed')
      .and.include('command of that release');
  });
});
