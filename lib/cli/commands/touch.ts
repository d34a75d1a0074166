import type { Command } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { CommandContext } from '../command-context.ts';
import {
  ACK_OPTION,
  CA_OPTION,
  JSON_OPTION,
  TOKEN_OPTION,
  URL_OPTION,
  parseLifetime,
  parseText,
} from '../arguments/common-options.ts';
import { describeWritten } from '../terminal/describe-written.ts';
import { clientOf } from '../connection/node-client.ts';

export function addTouchCommand(program: Command, context: CommandContext): void {
  program
    .command('touch')
    .summary('change how long a key lives')
    .description('Gives a key another deadline, counted from now, and leaves its value.')
    .argument('<key>', 'the key, as it is (not percent-encoded)', parseText)
    .requiredOption(
      '--ttl <duration>',
      'how long it lives from now on: 30s, 30m, 7d; never = for ever',
      parseLifetime,
    )
    .option(...URL_OPTION)
    .option(...TOKEN_OPTION)
    .option(...CA_OPTION)
    .option(...ACK_OPTION)
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog touch session/42 --ttl 30m
  $ shiplog touch session/42 --ttl never

Exit code 3: there is no such key, or it has expired.`,
    )
    .action(
      async (
        key: string,
        { url, ttl, ack, json }: { url?: string; ttl: string; ack?: AckLevel; json?: boolean },
      ) => {
        const written = await clientOf(context, url).touch(key, ttl, { ...(ack !== undefined && { ack }) });
        if (written === undefined) {
          throw new ShiplogError('not-found', `there is no key ${JSON.stringify(key)}`);
        }
        if (json === true) context.terminal.json({ key, ...written });
        else context.terminal.success(`OK, ${JSON.stringify(key)} ${describeWritten('written', written)}`);
      },
    );
}
