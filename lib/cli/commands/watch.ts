import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { type Command, Option } from 'commander';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { fetchOver } from '../../client/admin/fetch-over.ts';
import { type Change, connect } from '../../client/index.ts';
import { printable } from '../../env/observe/printable.ts';
import { valueDocumentOf, valueOf } from '../../protocol/value.ts';
import type { CommandContext } from '../command-context.ts';
import { parseMin, parseText, urlsIn, withNodeOptions } from '../arguments/common-options.ts';
import { warnOfUrlAsPrefix } from '../arguments/prefix-argument.ts';
import {
  FAIL_IF_BEHIND_OPTION,
  type LagFlags,
  allowStaleOption,
  checkLag,
  monitorLag,
  readLevelOf,
  readOption,
} from '../connection/lag-check.ts';
import { lastingWatch } from '../connection/lasting-watch.ts';
import { clientOf, defaultUrl, firstToAsk, nodeTransport } from '../connection/node-client.ts';
import { previewValue } from '../terminal/describe-value.ts';
import { writeResults } from '../terminal/write-results.ts';
import { printableJson } from '../terminal/printable-json.ts';

interface WatchFlags extends LagFlags {
  readonly key?: readonly string[];
  readonly url?: string;
  readonly after?: string;
  readonly initial?: boolean;
  readonly exec?: string;
  readonly json?: boolean;
}

export function addWatchCommand(program: Command, context: CommandContext, results: Writable): void {
  withNodeOptions(program.command('watch'))
    .summary('print changes of keys as they happen')
    .description(
      'Prints each change to the keys with a prefix, once and in order, until you press Ctrl-C. If ' +
        'the connection breaks, the command retries until a node is back, and resumes where it stopped.',
    )
    .argument('[prefix]', 'watch only keys with this prefix', parseText)
    .option(
      '--key <key>',
      'watch exactly this key, in addition to any prefix; may be repeated',
      (key: string, earlier?: readonly string[]) => [...(earlier ?? []), parseText(key)],
    )
    .option(
      '--after <position>',
      'start with the first change after this log position (default: now)',
      parseMin,
    )
    .addOption(
      new Option('--initial', 'print the current keys first, and then the changes').conflicts('after'),
    )
    .addOption(
      new Option(
        '--exec <command>',
        'run this shell command for each change, one change at a time',
      ).conflicts('json'),
    )
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog watch order/
  $ shiplog watch order/ --json --after 1.c04d-42
  $ shiplog watch --key motd --initial --exec '[ $CHANGE != set ] || cat > motd'

The --exec command receives the value on standard input. Its environment has KEY and CHANGE (set, deleted or
expired). For the last change of a batch, it also has POSITION. If the --exec command fails, the watch
stops.

Exit code 8: the log no longer contains the position to continue from.`,
    )
    .action(async (prefix: string | undefined, flags: WatchFlags) => {
      const { url, key, after, initial, exec, json } = flags;
      warnOfUrlAsPrefix(context.terminal, { prefix, url });
      const urls = urlsIn(url ?? defaultUrl(context));
      let watchedUrl = await firstToAsk(context, urls);
      // A node that is behind goes on sending changes for a while, so the command has to warn of it.
      const lagFlags = { ...flags, read: 'any' };
      // Contact the node first, so that a wrong address fails at once instead of being retried.
      await checkLag(context, clientOf(context, watchedUrl), lagFlags);
      const end = new AbortController();
      void Promise.race([context.takeSignals().stop, context.terminal.outputClosed]).then(() => end.abort());
      const send = fetchOver(nodeTransport(context));
      const db = connect([watchedUrl, ...urls], {
        timeout: '1min',
        read: readLevelOf(flags),
        fetch: (target, request) => {
          // The client may move the watch to another node, whose lag counts from then on.
          const { origin, pathname } = new URL(target);
          if (pathname === '/watch') watchedUrl = origin;
          return send(target, request);
        },
      });
      monitorLag(context, () => clientOf(context, watchedUrl), lagFlags, end.signal).catch((error: unknown) =>
        end.abort(error),
      );
      const changes = lastingWatch(db, { prefix, key, after, initial, signal: end.signal }, (outage) => {
        if (flags.failIfBehind === true) throw outage;
        context.terminal.warn(`no node serves the watch, still trying: ${printable(outage.message)}`);
      });
      try {
        if (exec === undefined) {
          await writeResults(
            results,
            linesOf(changes, json === true ? jsonOf : (change) => context.terminal.fitted(lineOf(change))),
          );
        } else {
          for await (const change of changes) await runFor(change, exec, context);
        }
      } catch (error) {
        if (!end.signal.aborted) throw error;
        if (isShiplogError(end.signal.reason)) throw end.signal.reason;
      } finally {
        end.abort();
      }
    });
}

async function* linesOf(
  changes: AsyncIterable<Change<Uint8Array>>,
  format: (change: Change<Uint8Array>) => string,
): AsyncGenerator<string> {
  for await (const change of changes) yield `${format(change)}\n`;
}

function jsonOf({ key, value, ...others }: Change<Uint8Array>): string {
  return printableJson({ key, ...(value && valueDocumentOf(valueOf(Buffer.from(value)))), ...others });
}

function lineOf(change: Change<Uint8Array>): string {
  const { key, value } = change;
  const shown = value === undefined ? '' : `  ${previewValue(valueOf(Buffer.from(value)))}`;
  return printable(`${verbOf(change).padEnd(8)}${key}${shown}`);
}

function verbOf({ deleted }: Change<Uint8Array>): string {
  return deleted === undefined ? 'set' : deleted === 'expired' ? 'expired' : 'deleted';
}

/**
 * Runs the `--exec` command for one change. The key is passed in an environment variable, and the value on
 * standard input. Neither is part of the command line, so neither can inject shell code.
 */
async function runFor(
  change: Change<Uint8Array>,
  command: string,
  { variables }: CommandContext,
): Promise<void> {
  const { key, value = '', position = '' } = change;
  if (key.includes('\0')) {
    throw new ShiplogError(
      'bad-key',
      `the key ${JSON.stringify(key)} has a zero byte, which no variable can hold: use --json`,
    );
  }
  const child = spawn('/bin/sh', ['-c', command], {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...variables, KEY: key, CHANGE: verbOf(change), POSITION: position },
  });
  // Ignore errors on the child's standard input, because the `--exec` command may exit without reading the
  // value.
  child.stdin.on('error', () => {}).end(value);
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) {
    throw new ShiplogError(
      'bad-request',
      `the command ended with ${code === null ? 'a signal' : `exit code ${code}`} for the key ` +
        JSON.stringify(key),
    );
  }
}
