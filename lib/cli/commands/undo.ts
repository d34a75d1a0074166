import { type Command, Option } from 'commander';
import type { UndoKeys } from '../../client/admin/past-calls.ts';
import type { SyncedAck } from '../../protocol/ack-level.ts';
import { parseSyncedAck, parseText, withNodeOptions } from '../arguments/common-options.ts';
import {
  MOMENT_HELP,
  type MomentArgument,
  momentParameter,
  momentParser,
  showMoment,
} from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import { type ClientFiles, commandLine } from '../../env/observe/command-line.ts';
import { canAsk } from '../terminal/question.ts';
import { UndoRun } from '../undo/undo-run.ts';

interface UndoFlags extends ClientFiles {
  readonly prefix?: string;
  readonly key?: string;
  readonly fromKey?: string;
  readonly beforeKey?: string;
  readonly all?: boolean;
  readonly to?: MomentArgument;
  readonly until?: MomentArgument;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly ack?: SyncedAck;
  readonly url?: string;
  readonly json?: boolean;
}

export function addUndoCommand(program: Command, context: CommandContext): void {
  const parseMoment = momentParser(context.environment.clock);
  const undo: Command = withNodeOptions(program.command('undo'));
  undo
    .summary('restore keys to their values at an earlier time')
    .description(
      'Restores keys to the values that they had at an earlier moment, while the cluster keeps ' +
        'running. The command shows what would change, and asks for confirmation. A key that a ' +
        "client writes during the undo keeps the client's value.",
    )
    .addOption(
      new Option('--prefix <prefix>', 'restore the keys with this prefix')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .addOption(new Option('--key <key>', 'restore only this key').argParser(parseText).conflicts('all'))
    .addOption(
      new Option('--from-key <key>', 'start at this key (inclusive)')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .addOption(
      new Option('--before-key <key>', 'stop before this key (exclusive)')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .option('--all', 'restore every key, except locks')
    .option('--to <moment>', 'the moment to go back to, just before the mistake', parseMoment)
    .option(
      '--until <moment>',
      'leave keys unchanged that were written after this moment (default: now)',
      parseMoment,
    )
    .option('--dry-run', 'show what would change, and write nothing')
    .option('--yes', 'skip the preview, and do not ask for confirmation')
    .option(
      '--ack <level>',
      'where the writes must be stored before they are acknowledged: local, step, all, or a number ' +
        "of replicas (default: the node's ackDefault)",
      parseSyncedAck,
    )
    // `keysOf` refuses arguments, with better advice than Commander has.
    .allowExcessArguments()
    .addHelpText(
      'after',
      `
${MOMENT_HELP}

Examples:
  $ shiplog undo --prefix order/ --to "5min ago"
  $ shiplog undo --prefix order/ --to 09:30 --until 09:35
  $ shiplog undo --key order/7 --to 1.c04d-42 --yes

"ago" is measured on the cluster's clock. After an undo, the command prints how to reverse that undo.
Locks are the keys under lock/ that have a TTL. An undo skips locks, unless you select them with --key or
--prefix lock/.

Exit code 6: the undo did not finish. The message gives the command that finishes it.`,
    )
    .action(async (flags: UndoFlags) => {
      const { to, until, dryRun = false, yes = false, json = false, ack, url } = flags;
      const keys = keysOf(undo, flags);
      if (to === undefined) undo.error('error: say how far to go back, as in --to "5min ago"');
      if (!yes && !dryRun && !canAsk(context)) {
        undo.error(
          'error: there is no terminal to ask at: add --dry-run to see what would change, or --yes to do it',
        );
      }
      // A preview shows the time of `--to` itself.
      if (yes && !dryRun) showMoment(context, '--to', to);
      showMoment(context, '--until', until);
      await new UndoRun(context, {
        ...flags,
        keys,
        to: momentParameter(to),
        until: until === undefined ? undefined : momentParameter(until),
        isDryRun: dryRun,
        isConfirmed: yes,
        asJson: json,
        ack,
        url,
      }).run();
    });
}

function keysOf(command: Command, { prefix, key, fromKey, beforeKey, all }: UndoFlags): UndoKeys {
  const [argument] = command.args;
  if (argument !== undefined) {
    const asPrefix = commandLine([], { prefix: argument });
    const asKey = commandLine([], { key: argument });
    command.error(
      `error: undo takes only flags: write ${asPrefix} or ${asKey}, and quote a moment that has spaces`,
    );
  }
  if (all === true) return { all: 'yes' };
  if (key !== undefined) return { key };
  // An empty prefix often comes from an unset shell variable, so it does not stand for all keys.
  if (prefix === '') command.error('error: --prefix is empty; to put every key back, use --all');
  if (fromKey === '' || beforeKey === '') command.error('error: --from-key and --before-key need a key');
  if ((prefix ?? fromKey ?? beforeKey) === undefined) {
    command.error('error: say which keys to put back: --prefix PREFIX, --key KEY or --all');
  }
  return { prefix, from: fromKey, before: beforeKey };
}
