import type { Command } from 'commander';
import { counted } from '../../base/counted.ts';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { printable } from '../../env/observe/printable.ts';
import { markedTypeOf } from '../../protocol/collection-mark.ts';
import { prefixOfHashedKey } from '../../redis/protocol/collection-document.ts';
import { measureRoot } from '../../redis/protocol/collection-preview.ts';
import { partsOf, readableText } from '../../redis/protocol/member-text.ts';
import { type Value, isBinary, valueDocumentOf } from '../../protocol/value.ts';
import type { CommandContext } from '../command-context.ts';
import { MIN_OPTION, parseText, withNodeOptions } from '../arguments/common-options.ts';
import {
  FAIL_IF_BEHIND_OPTION,
  type LagFlags,
  allowStaleOption,
  checkLag,
  readOption,
} from '../connection/lag-check.ts';
import { connectionOf } from '../connection/node-client.ts';
import type { NodeConnection } from '../../client/admin/past-calls.ts';
import { readCollection } from '../../redis/client/read-collection.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import {
  WHOLE_COLLECTION_BYTES_MAX,
  type WholeCollection,
  asOneValue,
} from '../../redis/client/collection-call.ts';
import type { ReadValue } from '../../client/call-types.ts';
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
    .option(...MIN_OPTION)
    .option(
      '--meta',
      "print the position of the key's last write and the key's expiry time, instead of the value",
    )
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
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

Of a Redis hash, set, sorted set, list or stream, a terminal shows one member a line, and --json adds "type"
and "members". A pipe gets one JSON document with all members, also if the collection is stored in pages.
That document also has a stream's consumer groups, of which a terminal and --json show a summary.

Exit code 75: the node did not reach the --min position in time.
Exit code 8: the --min position is not in the cluster's history, for example because a failover lost that
write.`,
    )
    .action(async (key: string, flags: GetFlags) => {
      const { terminal } = context;
      const { url, min, meta, json } = flags;
      const node = connectionOf(context, url, flags);
      const client = new ShiplogClient(node);
      await checkLag(context, client, flags);
      const found = await readValue(client, key, { min });
      if (found === undefined) {
        throw new ShiplogError('not-found', `there is no key ${JSON.stringify(key)}`);
      }
      const { value, ...about } = found;
      const collection = isBinary(value) ? undefined : measureRoot(value);
      // A pipe gets the exact bytes of a small collection, which hold all its members.
      const needsMembers =
        meta !== true && (json === true || terminal.isInteractive || collection !== undefined);
      const whole = needsMembers ? await membersOf(node, { key, found, min }, terminal) : undefined;
      if (json === true) {
        terminal.json({
          key,
          ...(meta !== true && valueDocumentOf(value)),
          ...about,
          ...(collection && { collection }),
          ...(whole && { type: whole.type, members: whole.members }),
          ...(whole?.groups && { groups: whole.groups }),
        });
      } else if (whole !== undefined) {
        if (terminal.isInteractive) showMembers(terminal, whole);
        else terminal.write(asOneValue(whole));
      } else {
        if (meta === true) {
          terminal.write(`position  ${about.position}\nexpires   ${about.expires ?? 'never'}\n`);
        } else if (!terminal.isInteractive) terminal.write(value);
        else if (collection === undefined) showValue(terminal, value);
        if (collection !== undefined) terminal.note(previewValue(value));
      }
    });
}

/** Returns undefined for a string, and for a collection whose members can't be had. The stored value then has to do. */
async function membersOf(
  node: NodeConnection,
  {
    key,
    found,
    min,
  }: { readonly key: string; readonly found: ReadValue<Value>; readonly min: string | undefined },
  terminal: Terminal,
): Promise<WholeCollection | undefined> {
  const { value } = found;
  const isMarked = !isBinary(value) && markedTypeOf(value) !== undefined;
  if (!isMarked && prefixOfHashedKey(key) === undefined) return undefined;
  if (isMarked && (measureRoot(value)?.bytes ?? 0) > WHOLE_COLLECTION_BYTES_MAX) {
    terminal.warn(
      'There are too many members to print. To get them, use `shiplog export` or a Redis client.',
    );
    return undefined;
  }
  try {
    const whole = await readCollection(node, key, { min });
    if (whole.hasChanged) {
      terminal.warn('The key has changed meanwhile, so members may be missing or repeated.');
    }
    return whole;
  } catch (error) {
    if (isShiplogError(error, 'peer-protocol')) error.message += '. A proxy has to pass /collection/';
    if (isShiplogError(error, 'damages-collection')) terminal.warn(error.message);
    else if (!isShiplogError(error, 'not-found')) throw error;
    return undefined;
  }
}

function showMembers(terminal: Terminal, { type, members, groups = [] }: WholeCollection): void {
  const lines = members.map((member) =>
    partsOf(member)
      .map((part) => printable(readableText(part)))
      .join('\t'),
  );
  terminal.write(lines.map((line) => `${line}\n`).join(''));
  terminal.note(`(${type}) ${counted(members.length, 'member')}`);
  for (const { name, consumerCount, pendingCount, lag } of groups) {
    const figures = `${counted(consumerCount, 'consumer')}, ${pendingCount} pending, lag ${lag}`;
    terminal.note(`group ${printable(readableText(name))}: ${figures}`);
  }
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
