import { type Command, Option } from 'commander';
import type { UndoKeys } from '../../client/admin/past-calls.ts';
import type { SyncedAck } from '../../protocol/ack-level.ts';
import {
  CA_OPTION,
  JSON_OPTION,
  TOKEN_OPTION,
  URL_OPTION,
  parseSyncedAck,
  parseText,
} from '../arguments/common-options.ts';
import {
  MOMENT_HELP,
  type MomentArgument,
  momentParameter,
  momentParser,
  showMoment,
} from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import { type ClientFiles, commandLine } from '../terminal/command-line.ts';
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
  const undo: Command = program.command('undo');
  undo
    .summary('put keys back as they were at an earlier time')
    .description(
      'Puts keys back as they were at an earlier moment, while the cluster runs. It shows what would change, ' +
        'and asks first. Other keys stay as they are, and so does a key that is written meanwhile.',
    )
    .addOption(
      new Option('--prefix <prefix>', 'the keys that begin with this prefix')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .addOption(new Option('--key <key>', 'only this key').argParser(parseText).conflicts('all'))
    .addOption(
      new Option('--from-key <key>', 'only this key and those behind it')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .addOption(
      new Option('--before-key <key>', 'only keys before this one')
        .argParser(parseText)
        .conflicts(['key', 'all']),
    )
    .option('--all', 'every key there is, except locks')
    .option('--to <moment>', 'a moment before the mistake', parseMoment)
    .option('--until <moment>', 'keys that were written after this moment stay (default: now)', parseMoment)
    .option('--dry-run', 'only show what would change')
    .option('--yes', 'go on without showing and asking')
    .option(
      '--ack <level>',
      'how durable the writes have to be (default: as the server is configured)',
      parseSyncedAck,
    )
    .option(...URL_OPTION)
    .option(...TOKEN_OPTION)
    .option(...CA_OPTION)
    .option(...JSON_OPTION)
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

"ago" counts on the cluster's clock. An undo prints the command that takes it back.
Locks, the keys under lock/ that have a deadline, stay as they are unless --key or --prefix lock/ names them.
Exit code 6: the undo did not finish; the message has the command that finishes it.`,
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
