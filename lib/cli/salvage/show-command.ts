/** `shiplog salvage show` compares a file with the cluster. */
import type { Command } from 'commander';
import { collectionPreview } from '../../redis/protocol/collection-preview.ts';
import { type Value, isBinary, valueInDocument } from '../../protocol/value.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { URL_OPTION, withAccessOptions } from '../arguments/common-options.ts';
import { addLocationOptions, salvageFilesOf } from './location-options.ts';
import { commandLine, flagsOf } from '../../env/observe/command-line.ts';
import { describeValue } from '../terminal/describe-value.ts';
import {
  type ClassifiedWrite,
  OPERATION_CLASSES,
  noCounts,
} from '../../tools/salvage/salvage-classification.ts';
import { type LocatedSalvage, chooseSalvage } from '../../tools/salvage/salvage-location.ts';
import { documentOf } from './list-command.ts';
import {
  type ComparisonFlags,
  NAME_ARGUMENT,
  KEY_OPTION,
  CLASS_WORDS,
  countsInWords,
  openComparison,
} from './open-comparison.ts';

export function addShow(salvage: Command, context: CommandContext): void {
  const show = withAccessOptions(salvage.command('show').option(...URL_OPTION))
    .summary('compare a salvage file with the cluster')
    .description(
      "Shows each key's last operation in a salvage file, and the key's current state in the " +
        'cluster. Changes nothing.',
    )
    .argument(...NAME_ARGUMENT)
    .option(...KEY_OPTION)
    .option('--json', 'print one JSON document for the file, one for each operation, and one summary');
  addLocationOptions(show)
    .addHelpText(
      'after',
      `
States of a key:
  still newest  no client has written the key since the failover
  superseded    a client wrote the key after the failover
  absent now    the key does not exist: either it is new, or a client deleted it after the failover
  in place      the cluster already has the result of the operation

Examples:
  $ shiplog salvage show --data-dir /var/lib/shiplog/primary
  $ shiplog salvage show 1.c04d-42 --data-dir data/primary --url http://10.0.0.2:4455 --json`,
    )
    .action(async (name: string | undefined, options: ComparisonFlags) => {
      const file = chooseSalvage(await salvageFilesOf(context, options), name);
      if (file === undefined) context.terminal.success('nothing waits');
      else await showFile(context, file, options);
    });
}

/** A table on a terminal is cut off after this many rows, because a longer one is unreadable. */
const TABLE_ROWS_MAX = 500;
const SHOW_HEADING = ['class', 'operation', 'key', 'value', 'position'] as const;

async function showFile(
  context: CommandContext,
  file: LocatedSalvage,
  options: ComparisonFlags,
): Promise<void> {
  const { url, json } = options;
  const { terminal } = context;
  const comparison = await openComparison(context, file, options, { needsPrimary: false });
  const { reason } = comparison.reader.header;
  if (reason !== null) terminal.note(`set aside because ${reason}`);
  const counts = noCounts();
  const tableRows: (readonly string[])[] = [];
  // Stop early if the reader closes the pipe, as `| head` does.
  let isOutputGone = false;
  void terminal.outputClosed.then(() => {
    isOutputGone = true;
  });
  if (json === true) {
    terminal.json({ type: 'file', ...(documentOf(file) as object), comparedWith: comparison.client.url });
  } else if (!terminal.isInteractive) writeLine(context, SHOW_HEADING);
  for await (const batch of comparison.classified()) {
    for (const classified of batch) {
      counts[classified.class] += 1;
      if (json === true) {
        terminal.json({
          type: 'operation',
          class: classified.class,
          ...classified.write,
          current: classified.current,
        });
      } else if (!terminal.isInteractive) writeLine(context, showRow(classified));
      else if (tableRows.length < TABLE_ROWS_MAX) tableRows.push(showRow(classified));
    }
    if (isOutputGone) return;
  }
  const total = sum(OPERATION_CLASSES.map((each) => counts[each]));
  if (json === true) {
    terminal.json({ type: 'summary', keys: total, ...counts });
    return;
  }
  if (terminal.isInteractive) terminal.table(SHOW_HEADING, tableRows, ['position']);
  if (terminal.isInteractive && total > tableRows.length) {
    terminal.note(`… and ${total - tableRows.length} more; through a pipe, or with --json, all are shown`);
  }
  const apply = commandLine(['shiplog', 'salvage', 'apply', file.name], {
    'data-dir': file.dataDirectory,
    url,
    ...flagsOf(options),
  });
  const withAbsent = counts.absent === 0 ? '' : ', with --absent also what is absent now';
  terminal.note(`${countsInWords(counts)}; \`${apply}\` writes back what is still newest${withAbsent}`);
}

function showRow({ class: operationClass, write }: ClassifiedWrite): readonly string[] {
  return [
    CLASS_WORDS[operationClass],
    write.kind,
    write.key,
    write.kind === 'put' ? shortened(valueInDocument(write)) : '-',
    write.position,
  ];
}

const VALUE_LENGTH_MAX = 60;

/** Truncates a text and quotes it, so that an empty value or a leading space is visible. */
function shortened(value: Value): string {
  if (isBinary(value)) return describeValue(value);
  const preview = collectionPreview(value);
  const text = preview ?? value;
  const start = text.slice(0, VALUE_LENGTH_MAX).toWellFormed();
  const shown = preview === undefined ? JSON.stringify(start) : start;
  return text.length > VALUE_LENGTH_MAX ? `${shown}…` : shown;
}

function writeLine({ terminal }: CommandContext, cells: readonly string[]): void {
  terminal.write(`${cells.map(printable).join('\t')}\n`);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
