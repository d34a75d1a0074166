/**
 * The `shiplog salvage` commands. A salvage file holds operations that a node had stored, but that the new
 * primary lacked after a failover. The commands list, show and archive these files, and can write their
 * operations back to the cluster.
 */
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { SYNCED_ACK_EXPECTED, type SyncedAck } from '../../protocol/ack-level.ts';
import { type Value, isBinary, valueInDocument } from '../../protocol/value.ts';
import { counted } from '../../base/counted.ts';
import { messageOf } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { markSalvageDone } from '../../cluster/salvage/salvage-directory.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import {
  CA_OPTION,
  JSON_OPTION,
  TOKEN_OPTION,
  URL_OPTION,
  parseSyncedAck,
  parseText,
  urlsIn,
} from '../arguments/common-options.ts';
import {
  type SalvageLocationOptions,
  addLocationOptions,
  collect,
  salvageFilesOf,
} from '../arguments/salvage-options.ts';
import { clientOf, defaultUrl, firstToAsk } from '../connection/node-client.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';
import { findPrimaryWithProgress } from '../status/slow-nodes.ts';
import { type ClientFiles, commandLine, flagsOf } from '../terminal/command-line.ts';
import { describeValue } from '../terminal/describe-value.ts';
import { canAsk, isConfirmed } from '../terminal/question.ts';
import {
  type ApplyAccount,
  type ApplyPlan,
  type ApplyRules,
  executeApply,
  isDecided,
  isDone,
  planApply,
  untouched,
} from '../../salvage/salvage-apply.ts';
import { SalvageComparison } from '../../salvage/salvage-comparison.ts';
import {
  type ClassifiedWrite,
  OPERATION_CLASSES,
  type OperationClass,
  noCounts,
} from '../../salvage/salvage-classification.ts';
import { type LocatedSalvage, chooseSalvage } from '../../salvage/salvage-location.ts';
import { readableBytes } from '../../base/readable-units.ts';

export function addSalvageCommand(program: Command, context: CommandContext): void {
  const salvage = program
    .command('salvage')
    .summary('deal with what a failover left behind')
    .description(
      'Operations that a failover left behind are in files of the node that held them. ' +
        'These commands read the files; the node may run meanwhile.',
    );
  addList(salvage, context);
  addShow(salvage, context);
  addApply(salvage, context);
  addDone(salvage, context);
}

function addList(salvage: Command, context: CommandContext): void {
  const list = salvage
    .command('list')
    .summary('list the open salvage files')
    .description('Lists the salvage files that you have not yet written back or put away.')
    .option(...JSON_OPTION);
  addLocationOptions(list)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage list --data-dir /var/lib/shiplog/primary
  $ shiplog salvage list --config /etc/shiplog/a.json --config /etc/shiplog/b.json --json

Exit code 5: a file is damaged.`,
    )
    .action(async (options: SalvageLocationOptions & { json?: boolean }) => {
      const { terminal, exitWith } = context;
      const files = await salvageFilesOf(context, options);
      if (options.json === true) terminal.json(files.map(documentOf));
      else if (files.length === 0) {
        terminal.success('nothing waits');
      } else {
        terminal.table(
          ['file', 'operations', 'size', 'after', 'written', 'content', 'data directory'],
          files.map(rowOf),
          ['size', 'after', 'written', 'data directory'],
        );
      }
      for (const file of files) {
        if (file.state !== 'damaged') continue;
        terminal.fail(file.error.message);
        exitWith('notEqual');
      }
    });
}

function rowOf(file: LocatedSalvage): readonly string[] {
  if (file.state === 'damaged') return [file.name, '-', '-', '-', '-', 'damaged', file.dataDirectory];
  const { header, operationCount, sizeBytes } = file;
  return [
    file.name,
    String(operationCount),
    readableBytes(sizeBytes),
    header.forkPosition,
    timeOf(header.writtenAtMs),
    header.isComplete ? 'complete' : 'not complete',
    file.dataDirectory,
  ];
}

function documentOf(file: LocatedSalvage): unknown {
  const { state, name, path, dataDirectory } = file;
  if (state === 'damaged') return { name, path, dataDirectory, state, error: file.error.message };
  const { epochs: _, ...header } = file.header;
  return {
    name,
    path,
    dataDirectory,
    state,
    ...header,
    operations: file.operationCount,
    sizeBytes: file.sizeBytes,
  };
}

interface ShowOptions extends SalvageLocationOptions, ClientFiles {
  readonly url?: string;
  readonly key?: readonly string[];
  readonly json?: boolean;
}

const NAME_ARGUMENT = [
  '[name]',
  'the file, as `salvage list` names it (default: the only one there is)',
] as const;
const KEY_OPTION = [
  '--key <key>',
  'only this key; may be given again',
  (value: string, previous: readonly string[] | undefined) => collect(parseText(value), previous),
] as const;

function addShow(salvage: Command, context: CommandContext): void {
  const show = salvage
    .command('show')
    .summary('compare a file with the cluster')
    .description(
      'Shows the last operation of each key in a file, and what the cluster says about the key now. ' +
        'Changes nothing.',
    )
    .argument(...NAME_ARGUMENT)
    .option(...URL_OPTION)
    .option(...TOKEN_OPTION)
    .option(...CA_OPTION)
    .option(...KEY_OPTION)
    .option('--json', 'print JSON, a document each: file, operation, summary');
  addLocationOptions(show)
    .addHelpText(
      'after',
      `
still newest  the key was last written at or before the fork: nobody has touched it since
superseded    the key was written after the fork
absent now    there is no such key: it may have been deleted after the fork, or is new
in place      the cluster says the same already

Examples:
  $ shiplog salvage show --data-dir /var/lib/shiplog/primary
  $ shiplog salvage show 1.c04d-42 --data-dir data/primary --url http://10.0.0.2:4455 --json`,
    )
    .action(async (name: string | undefined, options: ShowOptions) => {
      const file = chooseSalvage(await salvageFilesOf(context, options), name);
      if (file === undefined) context.terminal.success('nothing waits');
      else await showFile(context, file, options);
    });
}

/** A table on a terminal is cut off after this many rows, because a longer one is unreadable. */
const TABLE_ROWS_MAX = 500;
const SHOW_HEADING = ['class', 'operation', 'key', 'value', 'position'] as const;

async function showFile(context: CommandContext, file: LocatedSalvage, options: ShowOptions): Promise<void> {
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
  const start = JSON.stringify(value.slice(0, VALUE_LENGTH_MAX).toWellFormed());
  return value.length > VALUE_LENGTH_MAX ? `${start}…` : start;
}

function writeLine({ terminal }: CommandContext, cells: readonly string[]): void {
  terminal.write(`${cells.map(printable).join('\t')}\n`);
}

interface ApplyOptions extends ShowOptions {
  readonly absent?: boolean;
  readonly overwrite?: boolean;
  readonly ack?: SyncedAck;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

function addApply(salvage: Command, context: CommandContext): void {
  const apply = salvage
    .command('apply')
    .summary('write operations of a file back')
    .description(
      'Writes back the last operation of each key that nobody has written since the fork; ' +
        '--absent and --overwrite add other keys. A key that ' +
        'changes while the command runs is left alone. When no key is left to decide on, ' +
        'the file moves to salvage/done/.',
    )
    .argument(...NAME_ARGUMENT)
    .option(...URL_OPTION)
    .option(...TOKEN_OPTION)
    .option(...CA_OPTION)
    .option(...KEY_OPTION)
    .option('--absent', 'also keys that are absent now: they may have been deleted after the fork')
    .option('--overwrite', 'also keys that were written after the fork: what is newer is lost')
    .option('--ack <level>', `how durable each write has to be: ${SYNCED_ACK_EXPECTED}`, parseSyncedAck)
    .option('--dry-run', 'say what would be written, and write nothing')
    .option('--yes', 'go on without asking')
    .option(...JSON_OPTION);
  addLocationOptions(apply)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage apply --data-dir /var/lib/shiplog/primary --dry-run
  $ shiplog salvage apply 1.c04d-42 --data-dir data/primary --ack 1 --yes
  $ shiplog salvage apply --data-dir data/primary --absent --key cart:17 --key cart:18

Exit code 6: of some writes it is not known whether they were carried out; run it again. Exit code 1: you said no.`,
    )
    .action(async (name: string | undefined, options: ApplyOptions) => {
      if (options.yes !== true && options.dryRun !== true && !canAsk(context)) {
        apply.error(
          'error: there is no terminal to ask at: add --yes to go on without being asked, ' +
            'or --dry-run to see what would be written',
        );
      }
      const file = chooseSalvage(await salvageFilesOf(context, options), name);
      if (file === undefined) context.terminal.success('nothing waits');
      else await applyFile(context, file, options);
    });
}

async function applyFile(
  context: CommandContext,
  file: LocatedSalvage,
  options: ApplyOptions,
): Promise<void> {
  const { terminal, environment } = context;
  const rules: ApplyRules = {
    absent: options.absent === true,
    overwrite: options.overwrite === true,
    ack: options.ack,
  };
  const comparison = await openComparison(context, file, options, { needsPrimary: true });
  const plan = await planApply(comparison, rules);
  if (options.dryRun === true) {
    report(context, file, comparison, untouched(comparison, plan, rules), undefined, options);
    return;
  }
  if (plan.chosen.size > 0 && options.yes !== true) {
    terminal.note(countsInWords(plan.counts));
    if (!(await isConfirmed(context, questionOf(plan, comparison)))) {
      terminal.note('nothing was changed');
      context.exitWith('failed');
      return;
    }
  }
  const account =
    plan.chosen.size === 0
      ? untouched(comparison, plan, rules)
      : await executeApply(comparison, plan, rules, stopOnSignal(context));
  const donePath = isDone(comparison, account) ? await archiveFile(environment.disk, file) : undefined;
  report(context, file, comparison, account, donePath, options);
  if (account.unknown.length > 0) context.exitWith('outcomeUnknown');
  else if (account.stoppedBy !== undefined) context.exitWith(exitCodeOf(account.stoppedBy));
}

/** Resolves at the first SIGINT or SIGTERM. A second signal ends the process at once. */
async function stopOnSignal(context: CommandContext): Promise<Error> {
  const { stop, stopNow } = context.takeSignals();
  void stopNow.then(() => context.exitNow('outcomeUnknown'));
  return new Error(`ended by ${await stop}`);
}

function questionOf(
  { chosenPuts, chosenDeletes }: ApplyPlan,
  { client, nodeName }: SalvageComparison,
): string {
  const what = [
    ...(chosenPuts > 0 ? [`write ${counted(chosenPuts, 'key')}`] : []),
    ...(chosenDeletes > 0 ? [`delete ${counted(chosenDeletes, 'key')}`] : []),
  ].join(' and ');
  return `${what[0]!.toUpperCase()}${what.slice(1)} at ${nodeName} (${client.url})?`;
}

function report(
  context: CommandContext,
  file: LocatedSalvage,
  comparison: SalvageComparison,
  account: ApplyAccount,
  donePath: string | undefined,
  { json, dryRun }: ApplyOptions,
): void {
  const { terminal } = context;
  const { applied, inPlace, skipped, leftOut, supersededMeanwhile, unknown, notTried, stoppedBy } = account;
  if (json === true) {
    const accountDocument =
      dryRun === true
        ? { wouldApply: notTried, inPlace, skipped, leftOut }
        : { applied, inPlace, skipped, leftOut, supersededMeanwhile, unknown, notTried };
    terminal.json({
      file: file.path,
      primary: comparison.client.url,
      keys: comparison.keyCount,
      ...accountDocument,
      movedTo: donePath ?? null,
    });
  } else {
    const rows: readonly (readonly [string, number])[] = [
      ...(dryRun === true ? [['would be written', notTried] as const] : [['written', applied] as const]),
      ['in place already', inPlace],
      ['superseded: left alone', skipped.superseded],
      ['absent now: left alone', skipped.absent],
      ['not among the keys that were named', leftOut],
      ['written by another client meanwhile: left alone', supersededMeanwhile.length],
      ['not known whether written', unknown.length],
      ...(dryRun === true ? [] : [['not tried', notTried] as const]),
    ];
    terminal.table(
      ['what', 'keys'],
      rows
        .filter(([, count], index) => index === 0 || count > 0)
        .map(([what, count]) => [what, String(count)]),
    );
  }
  nameKeys(context, 'written by another client meanwhile', supersededMeanwhile);
  nameKeys(context, 'not known whether written', unknown);
  if (stoppedBy !== undefined) {
    terminal.fail(
      `stopped before the end: ${messageOf(stoppedBy)}; run the command again, ` +
        'it skips what is written already',
    );
  }
  if (dryRun === true) terminal.note('nothing was changed');
  else if (donePath !== undefined) {
    terminal.success(`no key of ${file.name} is left to decide on: the file is now ${donePath}`);
  } else {
    terminal.note(whatIsLeft(file, comparison, account));
  }
}

function whatIsLeft(file: LocatedSalvage, { reader }: SalvageComparison, account: ApplyAccount): string {
  const done = `\`shiplog salvage done ${file.name} --data-dir ${file.dataDirectory}\``;
  if (isDecided(account)) {
    return (
      `${file.name} stays open, because it is not complete: ` +
      `look for the missing operations in ${file.dataDirectory}/${reader.header.generation}, ` +
      `then run ${done}`
    );
  }
  const { leftOut, notTried, unknown, supersededMeanwhile } = account;
  if (leftOut + notTried + unknown.length + supersededMeanwhile.length > 0) {
    return (
      `${file.name} stays open: apply it again for the keys that are left. ` +
      `When you have decided on all, run ${done}`
    );
  }
  const flags = [
    ...(account.skipped.absent > 0 ? ['--absent'] : []),
    ...(account.skipped.superseded > 0 ? ['--overwrite'] : []),
  ];
  return (
    `${file.name} stays open: ` +
    `${flags.length === 0 ? '' : `apply it with ${flags.join(' or ')}, or `}put the rest away with ` +
    done
  );
}

const NAMED_KEYS_MAX = 20;

function nameKeys({ terminal }: CommandContext, what: string, names: readonly string[]): void {
  for (const key of names.slice(0, NAMED_KEYS_MAX)) terminal.warn(`${what}: ${JSON.stringify(key)}`);
  if (names.length > NAMED_KEYS_MAX) {
    terminal.warn(`${what}: ${names.length - NAMED_KEYS_MAX} more; --json names them all`);
  }
}

function addDone(salvage: Command, context: CommandContext): void {
  const done = salvage
    .command('done')
    .summary('put a file away')
    .description('Marks files as decided on, by moving them to salvage/done/. Nothing is deleted.')
    .argument('<names...>', 'the files, as `salvage list` names them')
    .option(...JSON_OPTION);
  addLocationOptions(done)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage done 1.c04d-42 --data-dir /var/lib/shiplog/primary`,
    )
    .action(async (names: readonly string[], options: SalvageLocationOptions & { json?: boolean }) => {
      const located = await salvageFilesOf(context, options);
      // Look up all the named files before moving any, so that a mistyped name leaves every file in place.
      const files = [...new Set(names.map((name) => chooseSalvage(located, name)!))];
      const moved: { readonly name: string; readonly movedTo: string }[] = [];
      for (const file of files) {
        moved.push({ name: file.name, movedTo: await archiveFile(context.environment.disk, file) });
      }
      if (options.json === true) context.terminal.json(moved);
      else for (const { name, movedTo } of moved) context.terminal.success(`${name} is ${movedTo} now`);
    });
}

/** Moves a salvage file to `salvage/done/`, which marks it as handled. Returns the file's new path. */
function archiveFile(disk: Disk, { dataDirectory, name, path }: LocatedSalvage): Promise<string> {
  return withDirectoryOwner(dirname(path), () => markSalvageDone(disk, dataDirectory, name));
}

async function openComparison(
  context: CommandContext,
  file: LocatedSalvage,
  { url, key }: ShowOptions,
  { needsPrimary }: { readonly needsPrimary: boolean },
): Promise<SalvageComparison> {
  const comparison = await SalvageComparison.open(file, {
    disk: context.environment.disk,
    keys: key,
    needsPrimary,
    startProgress: (pass) => context.terminal.progress(pass),
    findPrimary: async () => {
      const first = clientOf(context, await firstToAsk(context, urlsIn(url ?? defaultUrl(context))));
      return { first, ...(await findPrimaryWithProgress(context, { url: first.url })) };
    },
  });
  remarkOn(context, comparison);
  return comparison;
}

/**
 * Prints a warning for each of these problems:
 * - The salvage file lacks some of the operations that the failover discarded.
 * - There is no primary, so the file is compared with a node whose data may be stale.
 */
function remarkOn(
  { terminal }: CommandContext,
  { reader, client, nodeName, isPrimary }: SalvageComparison,
): void {
  const { header } = reader;
  if (!header.isComplete) {
    terminal.warn(
      `${reader.path} is not complete: for the operations after ${header.forkPosition} through ` +
        `${header.completeAfterPosition} it has only values that were still in the table, ` +
        `and no deletes; what is left of the log is in the directory ${header.generation}`,
    );
  }
  if (!isPrimary) {
    terminal.warn(`there is no primary: compared with ${nodeName} (${client.url}), which may be behind`);
  }
}

const CLASS_WORDS: Readonly<Record<OperationClass, string>> = {
  'still-newest': 'still newest',
  superseded: 'superseded',
  absent: 'absent now',
  'in-place': 'in place',
};

function countsInWords(counts: Readonly<Record<OperationClass, number>>): string {
  const parts = OPERATION_CLASSES.filter((each) => counts[each] > 0).map(
    (each) => `${counts[each]} ${CLASS_WORDS[each]}`,
  );
  return parts.length === 0 ? 'no writes' : parts.join(', ');
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

function timeOf(wallMs: number): string {
  return new Date(wallMs).toISOString();
}
