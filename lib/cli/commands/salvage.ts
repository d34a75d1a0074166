/**
 * The `shiplog salvage` commands. A salvage file holds operations that a node had stored, but that the new
 * primary lacked after a failover. The commands list, show and archive these files, and can write their
 * operations back to the cluster.
 */
import type { Command } from 'commander';
import type { CommandContext } from '../command-context.ts';
import { addList } from '../salvage/list-command.ts';
import { addShow } from '../salvage/show-command.ts';
import { addApply } from '../salvage/apply-command.ts';
import { addDone } from '../salvage/done-command.ts';

export function addSalvageCommand(program: Command, context: CommandContext): void {
  const salvage = program
    .command('salvage')
    .summary('deal with what a failover left behind')
    .description(
      'Operations that a failover left behind are in files of the node that held them. ' +
        'These commands read the files; the node may run meanwhile.',
    );
  addList(salvage, context);
  addShow(salvage, context);
  addApply(salvage, context);
  addDone(salvage, context);
}
