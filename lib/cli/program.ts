/** Builds the Commander program with all its commands and their common settings. */
import type { Writable } from 'node:stream';
import type { Command } from 'commander';
import { withoutSecrets } from '../client/request/secrets.ts';
import { GuardedCommand } from './arguments/guarded-command.ts';
import type { ClusterCommandOptions } from './commands/cluster.ts';
import type { CommandContext } from './command-context.ts';
import { EXIT_CODES, type ExitReason } from './exit-codes.ts';
import type { ServeOptions } from '../daemon/serve-node.ts';

export interface ProgramOptions {
  /** The program calls this before a command runs, with the values of `--token-file` and `--ca-file`. */
  readonly useClientFiles: (files: { readonly tokenFile?: string; readonly caFile?: string }) => void;
  /** Starts a node and its HTTP listener. */
  readonly start: ServeOptions['start'];
  readonly cluster: ClusterCommandOptions;
  /** `shiplog init` copies the units and the install scripts from this directory, or all of it if it is a bundle. */
  readonly programDirectory: string;
  /** Commands write large results, such as exports, to this stream. */
  readonly results: Writable;
}

/**
 * Creates the `shiplog` command-line program.
 * @param wanted The first word of the command line. If it names a command, only that command's code is
 * loaded. Loading all commands would take longer than running a short one.
 */
export async function createProgram(
  context: CommandContext,
  options: ProgramOptions,
  wanted?: string,
): Promise<Command> {
  const program = new GuardedCommand('shiplog', context.terminal)
    .description('A replicated key-value store over HTTP.')
    .version(context.version)
    .exitOverride()
    .showSuggestionAfterError()
    .configureOutput({
      writeOut: (text) => context.terminal.prose(text),
      writeErr: (text) =>
        context.terminal.note(
          withoutSecrets(text)
            .trimEnd()
            .replace(/^error: /, `${context.terminal.priorityPrefix('error')}shiplog: `),
        ),
    })
    .addHelpText('after', `\n${exitCodeTable()}`)
    .hook('preAction', (_program, command) => {
      options.useClientFiles(command.opts());
    });
  if (wanted === '--version') return program;

  const groups: Readonly<Record<string, Readonly<Record<string, () => Promise<void>>>>> = {
    'Nodes:': {
      serve: async () =>
        (await import('./commands/serve.ts')).addServeCommand(program, context, options.start),
      cluster: async () =>
        (await import('./commands/cluster.ts')).addClusterCommand(program, context, options.cluster),
      init: async () =>
        (await import('./commands/init.ts')).addInitCommand(program, context, options.programDirectory),
      redis: async () => (await import('./commands/redis.ts')).addRedisCommand(program, context),
      config: async () => (await import('./commands/config.ts')).addConfigCommand(program, context),
      token: async () => (await import('./commands/token.ts')).addTokenCommand(program, context),
      completion: async () =>
        (await import('./commands/completion.ts')).addCompletionCommand(program, context),
    },
    'Data:': {
      get: async () => (await import('./commands/get.ts')).addGetCommand(program, context),
      set: async () => (await import('./commands/set.ts')).addSetCommand(program, context),
      touch: async () => (await import('./commands/touch.ts')).addTouchCommand(program, context),
      del: async () => (await import('./commands/del.ts')).addDelCommand(program, context),
      keys: async () =>
        (await import('./commands/keys.ts')).addKeysCommand(program, context, options.results),
      du: async () => (await import('./commands/du.ts')).addDuCommand(program, context),
      watch: async () =>
        (await import('./commands/watch.ts')).addWatchCommand(program, context, options.results),
      incr: async () => (await import('./commands/incr.ts')).addIncrCommand(program, context),
      edit: async () => (await import('./commands/edit.ts')).addEditCommand(program, context),
      export: async () =>
        (await import('./commands/export.ts')).addExportCommand(program, context, options.results),
      import: async () => (await import('./commands/import.ts')).addImportCommand(program, context),
    },
    'Going back:': {
      undo: async () => (await import('./commands/undo.ts')).addUndoCommand(program, context),
      history: async () =>
        (await import('./commands/history.ts')).addHistoryCommand(program, context, options.results),
      restore: async () => (await import('./commands/restore.ts')).addRestoreCommand(program, context),
      archive: async () => (await import('./commands/archive.ts')).addArchiveCommand(program, context),
    },
    'Operations:': {
      status: async () => (await import('./commands/status.ts')).addStatusCommand(program, context),
      top: async () => (await import('./commands/top.ts')).addTopCommand(program, context),
      promote: async () => (await import('./commands/promote.ts')).addPromoteCommand(program, context),
      failover: async () => (await import('./commands/failover.ts')).addFailoverCommand(program, context),
      rejoin: async () => (await import('./commands/rejoin.ts')).addRejoinCommand(program, context),
      forget: async () => (await import('./commands/forget.ts')).addForgetCommand(program, context),
      upgrade: async () => (await import('./commands/upgrade.ts')).addUpgradeCommand(program, context),
      salvage: async () => (await import('./commands/salvage.ts')).addSalvageCommand(program, context),
      snapshot: async () =>
        (await import('./commands/snapshot.ts')).addSnapshotCommand(program, context, options.results),
      verify: async () => (await import('./commands/verify.ts')).addVerifyCommand(program, context),
      wal: async () => (await import('./commands/wal.ts')).addWalCommand(program, context, options.results),
      bench: async () => (await import('./commands/bench.ts')).addBenchCommand(program, context),
    },
  };
  // If the user typed a known command, load only that one. `completion` is the exception: it describes all
  // other commands, so it needs them all loaded.
  const isKnown =
    wanted !== undefined &&
    wanted !== 'completion' &&
    Object.values(groups).some((commands) => Object.hasOwn(commands, wanted));
  for (const [heading, commands] of Object.entries(groups)) {
    program.commandsGroup(heading);
    for (const [name, add] of Object.entries(commands)) if (!isKnown || name === wanted) await add();
  }
  // Otherwise the program would look for its `-V` in the words of a command, and find it in a value such as
  // `-Verbose`. The setting comes last, so that the commands don't inherit it.
  return program.enablePositionalOptions();
}

function exitCodeTable(): string {
  const reasons = Object.keys(EXIT_CODES) as ExitReason[];
  return [
    'Exit codes:',
    ...reasons.map((reason) => `  ${String(EXIT_CODES[reason].code).padEnd(4)}${EXIT_CODES[reason].meaning}`),
  ].join('\n');
}
