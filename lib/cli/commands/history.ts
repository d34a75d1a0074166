import type { Writable } from 'node:stream';
import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { undoCommand } from '../../base/undo-command.ts';
import { historyLines } from '../../client/admin/past-calls.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { printable } from '../../env/observe/printable.ts';
import type { HistoryDone, HistoryEntry, HistoryFailed } from '../../protocol/history-document.ts';
import { parsePosition } from '../../protocol/position.ts';
import { valueInDocument } from '../../protocol/value.ts';
import { integerIn, parseText, withNodeOptions } from '../arguments/common-options.ts';
import {
  MOMENT_HELP,
  type MomentArgument,
  momentParameter,
  momentParser,
  showMoment,
} from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import {
  FAIL_IF_BEHIND_OPTION,
  type LagFlags,
  allowStaleOption,
  checkLag,
  readOption,
} from '../connection/lag-check.ts';
import { connectionOf } from '../connection/node-client.ts';
import { reportedError } from '../connection/reported-error.ts';
import { type ClientFiles, commandLineWithKey, flagsOf } from '../../env/observe/command-line.ts';
import { previewValue } from '../terminal/describe-value.ts';
import { localTime } from '../terminal/local-time.ts';
import { writeResults } from '../terminal/write-results.ts';
import { printableJson } from '../terminal/printable-json.ts';

interface HistoryFlags extends ClientFiles, LagFlags {
  readonly limit: number;
  readonly until?: MomentArgument;
  readonly url?: string;
  readonly json?: boolean;
}

interface Listing {
  readonly key: string;
  /** The entries in the table. There are none with `--json`. */
  readonly listed: readonly HistoryEntry[];
  readonly end: HistoryDone | HistoryFailed;
}

const LIMIT_DEFAULT = 20;
/** The table shows this many characters of a value. `--json` has whole values. */
const VALUE_LENGTH_MAX = 200;
const HEADING = ['time', 'position', 'change', 'value'];

export function addHistoryCommand(program: Command, context: CommandContext, results: Writable): void {
  withNodeOptions(program.command('history'))
    .summary('list the past values of a key')
    .description('Lists the writes to a key, newest first, as far back as the archive and the log reach.')
    .argument('<key>', 'the key, not percent-encoded', parseText)
    .option(
      '--limit <count>',
      'maximum number of writes to list',
      integerIn(1, LIMITS.historyWritesMax),
      LIMIT_DEFAULT,
    )
    .option(
      '--until <moment>',
      'list only writes up to this moment (default: now)',
      momentParser(context.environment.clock),
    )
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
    .addHelpText(
      'after',
      `
${MOMENT_HELP}

Examples:
  $ shiplog history order/7
  $ shiplog history order/7 --until "1h ago" --limit 1 --json | jq -r .value

The table shortens long values. --json prints one line for each write, with the whole value. A value that is
not UTF-8 is in "base64".

Exit code 3: no write to this key was found.`,
    )
    .action((key: string, flags: HistoryFlags) => showHistory(context, results, key, flags));
}

async function showHistory(
  context: CommandContext,
  results: Writable,
  key: string,
  flags: HistoryFlags,
): Promise<void> {
  const { terminal } = context;
  const { limit, url, json = false } = flags;
  const until = flags.until === undefined ? undefined : momentParameter(flags.until);
  showMoment(context, '--until', flags.until);
  const connection = connectionOf(context, url, flags);
  await checkLag(context, new ShiplogClient(connection), flags);
  const activity = terminal.activity();
  const listed: HistoryEntry[] = [];
  let end: HistoryDone | HistoryFailed | undefined;

  async function* entries(): AsyncGenerator<HistoryEntry, void> {
    for await (const line of historyLines(connection, { key, limit, until })) {
      activity.stop();
      if (line.type === 'progress') activity.show(`searching the log: back at ${line.position}`);
      else if (line.type === 'done' || line.type === 'failed') end = line;
      else yield line;
    }
  }

  try {
    if (json) await writeResults(results, asJsonLines(entries()));
    else for await (const entry of entries()) listed.push(entry);
  } finally {
    activity.stop();
    // The writes that were found before a failure are worth showing.
    if (listed.length > 0) terminal.table(HEADING, listed.map(rowOf), ['time']);
  }
  // There is no last line if the reader has closed the output.
  if (end !== undefined) conclude(context, { key, listed, end }, flags);
}

async function* asJsonLines(entries: AsyncIterable<HistoryEntry>): AsyncGenerator<string, void> {
  for await (const entry of entries) yield `${printableJson(entry)}\n`;
}

function rowOf(entry: HistoryEntry): readonly string[] {
  if (entry.type === 'gap') {
    return ['-', entry.through, 'gap', `writes after ${entry.after} and up to here are not known`];
  }
  const time = entry.time === null ? 'earlier' : localTime(entry.time);
  if (entry.type !== 'set') {
    return [time, entry.position, entry.type === 'delete' ? 'deleted' : 'expired', ''];
  }
  const { position, expires } = entry;
  const value = previewValue(valueInDocument(entry));
  const shown =
    value.length > VALUE_LENGTH_MAX ? `${value.slice(0, VALUE_LENGTH_MAX).toWellFormed()}…` : value;
  return [time, position, 'set', expires === undefined ? shown : `${shown} (expires ${localTime(expires)})`];
}

function conclude({ terminal }: CommandContext, { key, listed, end }: Listing, flags: HistoryFlags): void {
  if (end.type === 'failed') throw reportedError(end, 'Older writes are not listed.');
  const nodeFlags = { url: flags.url, ...flagsOf(flags) };
  const since = end.since === null ? '' : ` since ${localTime(end.since)}`;
  if (end.count === 0) {
    throw new ShiplogError(
      'not-found',
      `no write of ${JSON.stringify(key)} is known${since}; ` +
        (flags.until === undefined ? 'give a whole key, not a prefix' : 'try a later --until'),
    );
  }
  if (flags.json === true) return;
  if (end.next !== null) {
    const older = commandLineWithKey(['shiplog', 'history'], key, { until: end.next, ...nodeFlags });
    terminal.note(printable(`For older writes: ${older}`));
  } else if (since !== '') {
    terminal.note(`Writes are known${since}.`);
  }
  const { earliest } = end;
  if (earliest === null) {
    terminal.note(
      "An undo can't go back to these values, unless the primary has the archive or the log that this node lacks.",
    );
    return;
  }
  const undo = undoCommand({ keys: { key }, to: 'POSITION', until: 'now' }, { flags: nodeFlags });
  terminal.note(printable(`To put one of these values back: ${undo}`));
  if (earliest !== undefined && listed.some((entry) => isBefore(entry, earliest))) {
    const limit = `An undo goes back no further than ${earliest}.`;
    terminal.note(printable(`${limit} Use that position for the last value before it.`));
  }
}

function isBefore(entry: HistoryEntry, position: string): boolean {
  const lsnOf = (text: string): number => parsePosition(text)?.lsn ?? 0;
  return entry.type !== 'gap' && lsnOf(entry.position) < lsnOf(position);
}
