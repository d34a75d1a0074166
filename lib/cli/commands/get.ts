import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { printable } from '../../env/observe/printable.ts';
import { measureHead } from '../../protocol/collection-preview.ts';
import { type Value, isBinary, valueDocumentOf } from '../../protocol/value.ts';
import type { CommandContext } from '../command-context.ts';
import { parseMin, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { FAIL_IF_BEHIND_OPTION, type LagFlags, checkLag } from '../connection/lag-check.ts';
import { clientOf } from '../connection/node-client.ts';
import { readValue } from '../../client/admin/read-value.ts';
import { describeValue, previewValue } from '../terminal/describe-value.ts';
import type { Terminal } from '../terminal/terminal.ts';

interface GetFlags extends LagFlags {
  readonly url?: string;
  readonly min?: string;
  readonly meta?: boolean;
  readonly json?: boolean;
}

export function addGetCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('get'))
    .summary('print the value of a key')
    .description(
      'Prints the value of a key. A pipe or a file gets the exact bytes. On a terminal, the ' +
        'command adds a newline.',
    )
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .option(
      '--min <position>',
      'wait until the node has applied the write at this log position, such as 1.c04d-42; every ' +
        'write prints its position',
      parseMin,
    )
    .option(
      '--meta',
      "print the position of the key's last write and the key's expiry time, instead of the value",
    )
    .option(...FAIL_IF_BEHIND_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog get greeting
  $ shiplog get greeting --url http://127.0.0.1:4466 --json
  $ shiplog get order --min 1.c04d-42
  $ shiplog get session/42 --meta
  $ shiplog get logo > logo.png
  $ shiplog get report > report.txt || echo "exit code $?: 3 means that there is no such key"

If a value is not UTF-8, a terminal shows only its size and first bytes, and --json prints it as "base64".

Exit code 75: the node did not reach the --min position in time.
Exit code 8: the --min position is not in the cluster's history, for example because a failover lost that
write.`,
    )
    .action(async (key: string, flags: GetFlags) => {
      const { terminal } = context;
      const { url, min, meta, json } = flags;
      const client = clientOf(context, url);
      await checkLag(context, client, flags);
      const found = await readValue(client, key, { min });
      if (found === undefined) {
        throw new ShiplogError('not-found', `there is no key ${JSON.stringify(key)}`);
      }
      const { value, ...about } = found;
      const collection = isBinary(value) ? undefined : measureHead(value);
      if (json === true) {
        terminal.json({
          key,
          ...(meta !== true && valueDocumentOf(value)),
          ...about,
          ...(collection && { collection }),
        });
        return;
      }
      if (meta === true) {
        terminal.write(`position  ${about.position}\nexpires   ${about.expires ?? 'never'}\n`);
      } else if (!terminal.isInteractive) terminal.write(value);
      else if (collection === undefined) showValue(terminal, value);
      if (collection !== undefined) {
        terminal.note(`${previewValue(value)}. To get its members, use a Redis client.`);
      }
    });
}

function showValue(terminal: Terminal, value: Value): void {
  terminal.write(`${escapeControls(describeValue(value))}\n`);
  if (isBinary(value)) terminal.note('To get all bytes, redirect the output to a file or a pipe.');
}

/** Escapes control characters, so that a value can't control the terminal. Newlines and tabs stay. */
function escapeControls(value: string): string {
  return value
    .split(/(\r?\n|\t)/)
    .map((part, index) => (index % 2 === 0 ? printable(part) : part))
    .join('');
}
