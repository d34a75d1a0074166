import { type Command, InvalidArgumentError, Option } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { COUNT_EXPECTED, WINDOW_EXPECTED, parseCount, parseWindow } from '../../protocol/increment.ts';
import type { CommandContext } from '../command-context.ts';
import { ACK_OPTION, parseLifetime, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { clientOf } from '../connection/node-client.ts';

interface IncrFlags {
  readonly url?: string;
  readonly by?: bigint;
  readonly max?: bigint;
  readonly ttl?: string;
  readonly window?: string;
  readonly ack?: AckLevel;
  readonly json?: boolean;
}

export function addIncrCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('incr'))
    .summary('increment a counter')
    .description('Adds to the number that a key holds, and prints the result. A missing key starts at 0.')
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .option('--by <number>', 'amount to add; may be negative (default: 1)', parseNumber)
    .option(
      '--max <number>',
      'reject the increment if the result would exceed this number (default: no limit)',
      parseNumber,
    )
    .option(
      '--ttl <duration>',
      'TTL for a new key, such as 30s, 30m or 7d; an existing key keeps its expiry time (default: ' +
        'no expiry)',
      parseLifetime,
    )
    .addOption(
      new Option(
        '--window <duration>',
        "length of a rate limit's window; like --ttl, but an existing key without a TTL restarts at 0",
      )
        .argParser(checkWindow)
        .conflicts('ttl'),
    )
    .option(...ACK_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog incr hits
  $ shiplog incr stock --by=-2
  $ shiplog incr login/ann --window 1m --max 10
  $ shiplog incr seats --max 100 || echo "exit code $?: 75 means that there are 100"`,
    )
    .action(async (key: string, { url, json, by, max, ttl, window, ack }: IncrFlags) => {
      const counted = await clientOf(context, url).incr(key, { by, max, ttl, window, ack });
      if (json === true) context.terminal.json({ key, ...counted, value: String(counted.value) });
      else context.terminal.write(`${counted.value}\n`);
    });
}

/** Parses the value of `--by` or `--max`. */
function parseNumber(text: string): bigint {
  const count = parseCount(text);
  if (count === undefined) throw new InvalidArgumentError(`Expected ${COUNT_EXPECTED}.`);
  return count;
}

/** Validates `--window`, so that a wrong value is refused before any request is sent. */
function checkWindow(text: string): string {
  try {
    parseWindow('--window', text);
  } catch {
    throw new InvalidArgumentError(`Expected ${WINDOW_EXPECTED}.`);
  }
  return text;
}
