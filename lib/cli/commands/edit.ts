import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import type { Command } from 'commander';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import type { Flags } from '../../base/shell-words.ts';
import { isSequenceType, markedTypeOf } from '../../protocol/collection-mark.ts';
import { beginsLikeRoot, isPageKey } from '../../protocol/pages.ts';
import { isBinary, valueOf } from '../../protocol/value.ts';
import type { CommandContext } from '../command-context.ts';
import { ACK_OPTION, URL_OPTION, parseText, withAccessOptions } from '../arguments/common-options.ts';
import { describeWritten } from '../terminal/describe-written.ts';
import { storedFormOf, withoutName } from '../../redis/collections/stored-form.ts';
import { checkLag } from '../connection/lag-check.ts';
import { clientOf } from '../connection/node-client.ts';
import { undoHint } from '../undo/undo-hint.ts';
import { readValue } from '../../client/admin/read-value.ts';
import { type ClientFiles, commandLineWithKey, flagsOf } from '../../env/observe/command-line.ts';

interface EditOptions extends ClientFiles {
  readonly url?: string;
  readonly ack?: AckLevel;
}

const DEFAULT_EDITOR = 'vi';

export function addEditCommand(program: Command, context: CommandContext): void {
  withAccessOptions(program.command('edit').option(...URL_OPTION))
    .summary('change a value in an editor')
    .description(
      'Opens the value of a key in $VISUAL, $EDITOR or vi, and writes back what you save. If ' +
        'another client has changed the key in the meantime, nothing is written.',
    )
    .argument('<key>', 'the key, not percent-encoded; a missing key is created', parseText)
    .option(...ACK_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog edit greeting
  $ EDITOR='code --wait' shiplog edit config/app.json

If the editor adds a final newline that the value did not have, the command removes that newline.

Exit code 1: another client changed the key, or the editor failed. Nothing was written, and the error
message names the file that holds your text.`,
    )
    .action(async (key: string, options: EditOptions) => {
      const { url, ack } = options;
      const nodeFlags = { url, ...flagsOf(options) };
      const client = clientOf(context, url);
      await checkLag(context, client, {});
      const found = await readValue(client, key);
      const before = found?.value ?? '';
      if (isBinary(before)) throw notEditable(key, nodeFlags);
      const type = markedTypeOf(withoutName(key, before));
      if (beginsLikeRoot(before) || isPageKey(key)) {
        throw onlyForGateway(key, 'belongs to a large collection');
      }
      if (isSequenceType(type)) throw onlyForGateway(key, `is a ${type}`);
      const directory = await mkdtemp(join(tmpdir(), 'shiplog-edit-'));
      const file = join(directory, `value${extensionOf(key)}`);
      await writeFile(file, before, { mode: 0o600 });
      let isDone = false;
      try {
        await openEditor(context, file);
        const saved = await readText(file);
        const value = before.endsWith('\n') ? saved : saved.replace(/\r?\n$/, '');
        if (value === before) {
          context.terminal.note('The text is as it was: nothing was written');
        } else {
          const stored = storedFormOf(key, value);
          const written = await client.set(key, stored, {
            ifPosition: found?.position ?? null,
            ...(found?.expires !== undefined && { ttl: 'keep' }),
            ...(ack !== undefined && { ack }),
          });
          context.terminal.success(`OK, ${JSON.stringify(key)} ${describeWritten('written', written)}`);
          if (type !== undefined && markedTypeOf(withoutName(key, stored.toString())) === undefined) {
            const undo = undoHint(
              { keys: { key }, to: found!.position, until: written.position ?? undefined },
              options,
            );
            context.terminal.warn(`The value is no longer a valid ${type}. To go back, run \`${undo}\`.`);
          }
        }
        isDone = true;
      } catch (error) {
        if (!isShiplogError(error, 'precondition-failed')) throw error;
        throw new ShiplogError(
          'precondition-failed',
          `${JSON.stringify(key)} was changed meanwhile, so nothing was written`,
          { cause: error },
        );
      } finally {
        if (isDone) await rm(directory, { recursive: true });
        else context.terminal.note(`Your text is in ${file}`);
      }
    });
}

/** Returns the error for a binary value, which a text editor would damage. */
function notEditable(key: string, nodeFlags: Flags): ShiplogError {
  const get = commandLineWithKey(['shiplog', 'get'], key, nodeFlags);
  const set = commandLineWithKey(['shiplog', 'set'], key, nodeFlags);
  return new ShiplogError(
    'binary-value',
    `the value of ${JSON.stringify(key)} is not UTF-8 text: save it with \`${get} > FILE\`, ` +
      `and write it back with \`${set} - < FILE\``,
  );
}

function onlyForGateway(key: string, description: string): ShiplogError {
  return new ShiplogError(
    'bad-request',
    `${JSON.stringify(key)} ${description}, which an editor would damage: change it through the Redis gateway`,
  );
}

/** Reads the edited file. If it is not UTF-8, the editor has most likely saved it in another encoding. */
async function readText(file: string): Promise<string> {
  const saved = valueOf(await readFile(file));
  if (isBinary(saved)) {
    throw new ShiplogError('bad-utf8', `${file} is not UTF-8 text, so nothing was written`);
  }
  return saved;
}

/** Returns a file extension for the key, so that the editor can choose its syntax highlighting. */
function extensionOf(key: string): string {
  const extension = extname(key);
  return /^\.\w{1,10}$/.test(extension) ? extension : '.txt';
}

async function openEditor({ variables, takeSignals }: CommandContext, file: string): Promise<void> {
  const editor = variables['VISUAL'] || variables['EDITOR'] || DEFAULT_EDITOR;
  // Install signal handlers that do nothing, so that Ctrl-C does not end this process. Ctrl-C is meant for
  // the editor, which controls the terminal.
  takeSignals();
  // Run the editor through a shell, because $VISUAL or $EDITOR may include arguments, as in `code --wait`.
  const child = spawn('/bin/sh', ['-c', `${editor} "$1"`, 'sh', file], { stdio: 'inherit' });
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) {
    throw new ShiplogError(
      'bad-request',
      `the editor (${editor}) ended with ${code === null ? 'a signal' : `exit code ${code}`}; ` +
        'nothing was written',
    );
  }
}
