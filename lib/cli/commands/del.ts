import type { Command } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { CommandContext } from '../command-context.ts';
import { ACK_OPTION, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { describeWritten } from '../terminal/describe-written.ts';
import { clientOf } from '../connection/node-client.ts';

export function addDelCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('del'))
    .summary('delete a key')
    .description(
      "Deletes a key. The command succeeds once the deletion is on the primary's disk, " +
        'or as durable as --ack says.',
    )
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .option(...ACK_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog del greeting
  $ shiplog del greeting || echo "exit code $?: 3 means that there was no such key"`,
    )
    .action(async (key: string, { url, ack, json }: { url?: string; ack?: AckLevel; json?: boolean }) => {
      const written = await clientOf(context, url).del(key, { ...(ack !== undefined && { ack }) });
      if (written === undefined) {
        throw new ShiplogError('not-found', `there is no key ${JSON.stringify(key)}`);
      }
      if (json === true) context.terminal.json({ key, ...written });
      else context.terminal.success(`OK, ${JSON.stringify(key)} ${describeWritten('deleted', written)}`);
    });
}
