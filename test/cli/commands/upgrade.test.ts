import { expect } from 'chai';
import { Command } from 'commander';
import { messageOf } from '../../../lib/base/errors.ts';
import { addUpgradeCommand } from '../../../lib/cli/commands/upgrade.ts';
import { startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { createTestContext } from '../test-context.ts';

describe('shiplog upgrade finish --force --dry-run', () => {
  async function dryRunBeside(older: string, isConnected: boolean): Promise<string> {
    const status = {
      formats: { allowed: [], waiting: ['pages'], olderNodes: [older] },
      followers: [{ nodeId: older, name: older, connected: isConnected, lagOperations: 0 }],
    };
    const node = await startFakeNode(tableRoute({ status, members: () => [node.url] }));
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = new Command('shiplog').exitOverride();
    addUpgradeCommand(program, context);
    const said = await program
      .parseAsync(['upgrade', 'finish', '--force', '--dry-run'], { from: 'user' })
      .then(() => context.said.stderr, messageOf);
    await context.environment.transport.close();
    await node.close();
    return said;
  }

  it('refuses as the primary would, for an older member or connected replica', async () => {
    expect(await dryRunBeside('member-0', false)).to.include('nothing was changed: member-0 has an earlier');
    expect(await dryRunBeside('reader', true)).to.include('nothing was changed: reader has an earlier');
  });

  it('passes over an older replica that is offline and no member', async () => {
    expect(await dryRunBeside('reader', false))
      .to.include('can be finished')
      .and.include("can't downgrade");
  });
});
