import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import type { CommandContext } from '../command-context.ts';
import { parseText, withNodeOptions } from '../arguments/common-options.ts';
import { findPrimaryWithProgress } from '../status/slow-nodes.ts';

export function addForgetCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('forget'))
    .summary('remove a permanently lost node from the cluster')
    .description(
      "Removes a permanently lost node from the cluster's list of members. While a lost node is a " +
        'member, it blocks promotions and writes at ack=all, and the primary keeps old log files for ' +
        'it. You can send the command to any node. If the node to remove is still replicating, stop ' +
        'it first.',
    )
    .argument('<node>', 'name or id of the node, as `shiplog status` shows it', parseText)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog forget replica-2
  $ shiplog forget replica-2 --url http://10.0.0.2:4455

Exit code 3: no member has that name.
Exit code 75: no primary is available to remove the member.`,
    )
    .action(async (node: string, options: { url?: string; json?: boolean }) => {
      const { start, primary } = await findPrimaryWithProgress(context, { url: options.url });
      if (primary === undefined) {
        throw new ShiplogError(
          'no-primary',
          `none of the nodes that ${start.name} knows is the primary, ` +
            'and only the primary can forget a node: start it again, or run this after a failover',
        );
      }
      await primary.client.forget(node);
      if (options.json === true) context.terminal.json({ forgotten: node, primary: primary.status.url });
      else context.terminal.success(`${primary.status.name} (${primary.client.url}) has forgotten ${node}`);
    });
}
