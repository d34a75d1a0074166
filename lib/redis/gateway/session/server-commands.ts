/** The commands that report on the gateway and its cluster: INFO, CONFIG, COMMAND and WAIT. */
import {
  NO_KEYS,
  fitsArity,
  keyRangeOf,
  keysOf,
  nameOf,
  wrongArity,
} from '../../evaluator/commands/command.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import { config } from './config.ts';
import { info } from './info.ts';
import { type Command, type Commands, type Session, keylessCommand, sessionCommand } from './session.ts';
import { waitForReplicas } from './wait.ts';

export const SERVER_COMMANDS: Commands = {
  info: sessionCommand(-1, info),
  config: keylessCommand(-2, config),
  command: keylessCommand(-1, describeCommands),
  wait: sessionCommand(3, waitForReplicas),
};

/** COMMAND [COUNT | LIST | INFO [name ...] | GETKEYS command [argument ...]] */
function describeCommands(session: Session, [subcommand = 'INFO', ...given]: Argv): Reply {
  const { commands } = session.context;
  const names = given.length === 0 ? [...commands.keys()] : given.map((name) => name.toLowerCase());
  switch (subcommand.toUpperCase()) {
    case 'COUNT':
      if (given.length > 0) throw wrongArity('command|count');
      return commands.size;
    case 'LIST':
      return [...commands.keys()];
    case 'INFO':
      return names.map((name) => describe(name, commands.get(name)));
    case 'GETKEYS':
      return keysNamedBy(given, commands);
    // COMMAND DOCS is not supported. valkey-cli sends it, but uses its built-in help if it gets an error.
    case 'DOCS':
      return { error: 'ERR the gateway has no docs of its commands' };
    default:
      throw session.unknownSubcommand('COMMAND', subcommand);
  }
}

function keysNamedBy(argv: Argv, commands: ReadonlyMap<string, Command>): Reply {
  if (argv.length === 0) throw wrongArity('command|getkeys');
  const command = commands.get(nameOf(argv));
  if (command === undefined) throw new ReplyError('ERR Invalid command specified');
  if (command.keys === NO_KEYS) throw new ReplyError('ERR The command has no key arguments');
  if (!fitsArity(command, argv)) {
    throw new ReplyError('ERR Invalid number of arguments specified for command');
  }
  return [...keysOf(command, argv)];
}

function describe(name: string, command: Command | undefined): Reply {
  if (command === undefined) return null;
  const range = keyRangeOf(command);
  const { first, last, step } = command.shardChannels ?? range ?? command.fixedKeys ?? NO_KEYS;
  const flags = range === undefined ? [...command.flags, 'movablekeys'] : command.flags;
  const flagSet = { set: flags.map((flag) => ({ status: flag })) };
  // The four empty arrays are the ACL categories, tips, key specifications and subcommands.
  return [name, command.arity, flagSet, first, last, step, [], [], [], []];
}
