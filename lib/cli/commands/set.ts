import type { Command } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { TransportError, readBody } from '../../env/network/transport.ts';
import type { CommandContext } from '../command-context.ts';
import { ACK_OPTION, parseLifetime, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { describeWritten } from '../terminal/describe-written.ts';
import { storedFormOf } from '../../redis/collections/stored-form.ts';
import { clientOf } from '../connection/node-client.ts';

export function addSetCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('set'))
    .summary('write a value')
    .description(
      "Writes a value. The command succeeds once the value is on the primary's disk, " +
        'or as durable as --ack says.',
    )
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .argument('<value>', 'the value, or - to read any bytes from standard input', parseText)
    .option(
      '--ttl <duration>',
      'TTL, such as 30s, 30m or 7d; "keep" keeps the key\'s current expiry time (default: no expiry)',
      parseLifetime,
    )
    .option(...ACK_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog set greeting "hello, world"
  $ shiplog set report - < report.txt
  $ shiplog set logo - < logo.png
  $ shiplog set order paid --ack 1
  $ shiplog set session/42 ann --ttl 30m
  $ shiplog set -- -5 minus-five

A Redis collection from \`shiplog get\` may come back in any layout of JSON, for example from jq. The command
refuses one that a gateway could not read.

Exit code 6: either the primary stored the write but it was not confirmed in time, or the outcome is
unknown.`,
    )
    .action(
      async (
        key: string,
        value: string,
        { url, ttl, ack, json }: { url?: string; ttl?: string; ack?: AckLevel; json?: boolean },
      ) => {
        const content = storedFormOf(key, value === '-' ? await readInput(context) : value);
        const written = await clientOf(context, url).set(key, content, {
          ...(ttl !== undefined && { ttl }),
          ...(ack !== undefined && { ack }),
        });
        if (json === true) context.terminal.json({ key, ...written });
        else context.terminal.success(`OK, ${JSON.stringify(key)} ${describeWritten('written', written)}`);
      },
    );
}

function readInput({ stdin }: CommandContext): Promise<Buffer> {
  return readBody(stdin, LIMITS.valueBytesMax).catch((error: unknown) => {
    if (!(error instanceof TransportError)) throw error;
    throw new ShiplogError(
      'value-too-large',
      `standard input is larger than ${LIMITS.valueBytesMax} bytes, the largest value`,
      { cause: error },
    );
  });
}
