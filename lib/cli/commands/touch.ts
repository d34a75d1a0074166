import type { Command } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { CommandContext } from '../command-context.ts';
import { ACK_OPTION, parseLifetime, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { describeWritten } from '../terminal/describe-written.ts';
import { clientOf } from '../connection/node-client.ts';

export function addTouchCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('touch'))
    .summary('change the TTL of a key')
    .description('Sets a new TTL for a key, counted from now. The value does not change.')
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .requiredOption(
      '--ttl <duration>',
      'the new TTL, such as 30s, 30m or 7d; "never" removes the expiry',
      parseLifetime,
    )
    .option(...ACK_OPTION)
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
