import type { Writable } from 'node:stream';
import type { Command } from 'commander';
import { counted } from '../../base/counted.ts';
import { LIMITS } from '../../base/limits.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { KeysOptions, KeysRange } from '../../client/call-types.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { MIN_OPTION, integerIn, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { warnOfUrlAsPrefix } from '../arguments/prefix-argument.ts';
import {
  FAIL_IF_BEHIND_OPTION,
  type LagFlags,
  allowStaleOption,
  checkLag,
  readOption,
} from '../connection/lag-check.ts';
import { clientOf } from '../connection/node-client.ts';
import type { ClientFiles } from '../../env/observe/command-line.ts';
import { canAsk, isConfirmed } from '../terminal/question.ts';
import { writeResults } from '../terminal/write-results.ts';
import { compareKeys } from '../../protocol/key-order.ts';
import { undoHint } from '../undo/undo-hint.ts';
import { printableJson } from '../terminal/printable-json.ts';

interface KeysCommandOptions extends KeysRange, ClientFiles, LagFlags {
  readonly url?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
  readonly delimiter?: string;
  readonly values?: boolean;
  readonly min?: string;
  readonly count?: boolean;
  readonly delete?: boolean;
  readonly all?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

export function addKeysCommand(program: Command, context: CommandContext, results: Writable): void {
  const keys: Command = withNodeOptions(program.command('keys'));
  keys
    .summary('list, count or delete keys')
    .description('Prints the keys that begin with a prefix, one per line, sorted by their bytes.')
    .argument('[prefix]', 'the prefix, not percent-encoded (default: all keys)', parseText)
    .option('--from <key>', 'start at this key (inclusive)', parseText)
    .option('--before <key>', 'stop before this key (exclusive)', parseText)
    .option(
      '--delimiter <text>',
      'list keys like folders: print one line for all keys that are equal up to the first ' +
        'delimiter after the prefix',
      parseText,
    )
    .option('--reverse', 'list in descending order')
    .option(
      '--limit <count>',
      'maximum number of lines to print (default: no limit)',
      integerIn(1, Number.MAX_SAFE_INTEGER),
    )
    .option('--values', 'with --json: also print the values; a value that is not UTF-8 is in "base64"')
    .option(...MIN_OPTION)
    .option('--count', "print only the number of keys; can't be combined with --delete")
    .option(
      '--delete',
      'delete the keys, after asking for confirmation; keys that are written during the deletion ' +
        'are kept',
    )
    .option('--all', 'with --delete and no prefix: delete every key')
    .option('--yes', 'with --delete: do not ask for confirmation')
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog keys
  $ shiplog keys user/ --delimiter /
  $ shiplog keys user/ --json --values | jq -r .value
  $ shiplog keys cache/ --delete

After --delete, the command prints the \`shiplog undo\` command that restores the deleted keys.`,
    )
    .action(async (prefix: string | undefined, options: KeysCommandOptions) => {
      const { terminal } = context;
      const { url, from, before, json, values, min } = options;
      warnOfUrlAsPrefix(terminal, { prefix, url });
      const client = clientOf(context, url, options);
      const range = { prefix, from, before };
      if (values === true && json !== true) {
        keys.error('error: --values needs --json: a value may have several lines');
      }
      const alone = (['delimiter', 'reverse', 'limit', 'values'] as const).find(
        (name) => options[name] !== undefined,
      );
      if ((options.count === true || options.delete === true) && alone !== undefined) {
        keys.error(`error: --${alone} can't be combined with --count or --delete`);
      }
      if (options.count === true && options.delete === true) {
        keys.error('error: use either --count or --delete');
      }
      // The primary executes a deletion. A replica's lag only affects the count in the question.
      const isReading = options.delete !== true || (options.yes !== true && canAsk(context));
      if (isReading || options.failIfBehind === true) await checkLag(context, client, options);
      if (options.delete === true) return deleteKeys(keys, context, { client, range, options });
      if (options.count === true) {
        const count = await countKeys(client, range, min);
        if (json === true) terminal.json({ count });
        else terminal.write(`${count}\n`);
        return;
      }
      await writeResults(
        results,
        linesOf(client, { ...range, ...options }, (text) =>
          terminal.isInteractive ? printable(text) : text,
        ),
      );
    });
}

/** Counts the keys in `range`, as soon as the node shows the position `min`. */
function countKeys(client: ShiplogClient, range: KeysRange, min: string | undefined): Promise<number> {
  const asked: KeysOptions = { ...range, min };
  return client.countKeys(asked);
}

async function* linesOf(
  client: ShiplogClient,
  {
    reverse = false,
    limit = Infinity,
    delimiter,
    values = false,
    min,
    json,
    prefix,
    from,
    before,
  }: KeysCommandOptions,
  show: (text: string) => string,
): AsyncGenerator<string, void> {
  let left = limit;
  let after: string | undefined;
  do {
    const asked: KeysOptions = {
      prefix,
      from,
      before,
      reverse,
      delimiter,
      values,
      bytes: values ? 'base64' : undefined,
      min,
      after,
      limit: Math.min(left, LIMITS.listedKeys),
    };
    const page = await client.keys(asked);
    const entries = [
      ...page.keys,
      ...(page.prefixes ?? []).map((folded) => ({ key: folded, isFolded: true })),
    ];
    // With `--delimiter`, the node returns keys and common prefixes in separate lists.
    if (page.prefixes) entries.sort((one, other) => (reverse ? -1 : 1) * compareKeys(one.key, other.key));
    yield entries
      .map((entry) =>
        json !== true
          ? `${show(entry.key)}\n`
          : `${printableJson('isFolded' in entry ? { prefix: entry.key } : entry)}\n`,
      )
      .join('');
    left -= entries.length;
    after = page.next;
  } while (after !== undefined && left > 0);
}

interface Deletion {
  readonly client: ShiplogClient;
  readonly range: KeysRange;
  readonly options: KeysCommandOptions;
}

async function deleteKeys(
  command: Command,
  context: CommandContext,
  { client, range, options }: Deletion,
): Promise<void> {
  const { all = false, yes, json, min } = options;
  const { terminal } = context;
  const isWhole = Object.values(range).every((text) => text === undefined || text === '');
  // Require `--all` to delete everything, because an empty prefix often comes from an unset shell variable.
  if (isWhole && !all) {
    command.error('error: --delete needs a prefix, --from or --before; to delete every key, add --all');
  }
  if (all && !isWhole) command.error('error: --all goes without a prefix, --from and --before');
  if (yes !== true && !canAsk(context)) {
    command.error('error: there is no terminal to ask at: add --yes to go on without being asked');
  }
  // `DELETE /keys` has no `min` parameter, so a read waits for the position: this listing, or the count below.
  if (yes === true && min !== undefined) await client.keys({ ...range, min, limit: 1 });
  const count = yes === true ? undefined : await countKeys(client, range, min);
  if (
    count !== undefined &&
    !(await isConfirmed(
      context,
      `Delete ${counted(count, 'key')}${range.prefix === undefined ? '' : ` that begin with ${JSON.stringify(range.prefix)}`}?`,
    ))
  ) {
    terminal.note('nothing was deleted');
    context.exitWith('failed');
    return;
  }
  const selected = all ? ({ all: 'yes' } as const) : range;
  // The position only serves a hint. If the primary can't be asked, the deletion itself reports why.
  const to = json === true ? undefined : await client.primaryPosition().catch(() => undefined);
  const bar = terminal.progress('delete', (keys) => counted(keys, 'key'));
  let deleted = 0;
  let until: string | undefined;
  try {
    for await ({ deleted, position: until } of client.deleteKeys(selected)) {
      if (count !== undefined) bar.show(Math.min(deleted, count), count);
    }
  } finally {
    bar.stop();
  }
  if (json === true) terminal.json({ deleted });
  else terminal.success(`OK, ${counted(deleted, 'key')} deleted`);
  if (deleted > 0 && to !== undefined) {
    terminal.note(`To take it back: ${undoHint({ keys: selected, to, until }, options)}`);
  }
}
