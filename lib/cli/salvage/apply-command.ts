/** `shiplog salvage apply` writes operations back, and reports what became of each key. */
import type { Command } from 'commander';
import { commandLine } from '../../env/observe/command-line.ts';
import { SYNCED_ACK_EXPECTED, type SyncedAck } from '../../protocol/ack-level.ts';
import { queueWarning } from '../../protocol/queue-warning.ts';
import { counted } from '../../base/counted.ts';
import { messageOf } from '../../base/errors.ts';
import type { CommandContext } from '../command-context.ts';
import { parseSyncedAck, withNodeOptions } from '../arguments/common-options.ts';
import { addLocationOptions, salvageFilesOf } from './location-options.ts';
import { exitCodeOf } from '../exit-codes.ts';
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
} from '../../tools/salvage/salvage-apply.ts';
import type { SalvageComparison } from '../../tools/salvage/salvage-comparison.ts';
import { type LocatedSalvage, chooseSalvage } from '../../tools/salvage/salvage-location.ts';
import { markDone } from './done-command.ts';
import {
  type ComparisonFlags,
  NAME_ARGUMENT,
  KEY_OPTION,
  countsInWords,
  openComparison,
} from './open-comparison.ts';

interface ApplyOptions extends ComparisonFlags {
  readonly absent?: boolean;
  readonly overwrite?: boolean;
  readonly ack?: SyncedAck;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const LACKING_PAGES = "can't be written back, since pages of the collection are gone";

export function addApply(salvage: Command, context: CommandContext): void {
  const apply = withNodeOptions(salvage.command('apply'))
    .summary('write the keys of a salvage file back to the cluster')
    .description(
      "Writes each key's last operation in a salvage file back to the cluster. By default, the " +
        'command writes only keys that no client has written since the failover; --absent and ' +
        '--overwrite add other keys. A key that changes while the command runs is skipped. When ' +
        'every key is dealt with, the file moves to salvage/done/.',
    )
    .argument(...NAME_ARGUMENT)
    .option(...KEY_OPTION)
    .option(
      '--absent',
      'also write keys that do not exist now, although a client may have deleted them after the ' +
        'failover',
    )
    .option(
      '--overwrite',
      'also overwrite keys that were written after the failover; their newer values are lost',
    )
    .option(
      '--ack <level>',
      `where each write must be stored before it is acknowledged: ${SYNCED_ACK_EXPECTED}`,
      parseSyncedAck,
    )
    .option('--dry-run', 'show what would be written, and write nothing')
    .option('--yes', 'do not ask for confirmation');
  addLocationOptions(apply)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage apply --data-dir /var/lib/shiplog/primary --dry-run
  $ shiplog salvage apply 1.c04d-42 --data-dir data/primary --ack 1 --yes
  $ shiplog salvage apply --data-dir data/primary --absent --key cart:17 --key cart:18

Exit code 6: the outcome of some writes is unknown. Run the command again.
Exit code 1: you declined the confirmation.`,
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
  const { sequenceKeys } = plan;
  if (sequenceKeys.length > 0) terminal.warn(queueWarning(sequenceKeys.length, sequenceKeys[0]!));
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
  const donePath = isDone(comparison, account) ? await markDone(environment.disk, file) : undefined;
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
  const { lackingPages } = account;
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
      ...(lackingPages.length > 0 && { lackingPages }),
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
      [LACKING_PAGES, lackingPages.length],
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
  nameKeys(context, LACKING_PAGES, lackingPages);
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
  const done = `\`${commandLine(['shiplog', 'salvage', 'done', file.name], { 'data-dir': file.dataDirectory })}\``;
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
