/** The commands that work on a whole database (SCAN, KEYS, DBSIZE, FLUSHDB, FLUSHALL), and SCRIPT. */
import { type Arguments, syntaxError, wrongArity } from '../../evaluator/commands/command.ts';
import { LISTING_COMMANDS, parseScan, scanReply } from '../../evaluator/commands/listings.ts';
import { onlyCompiled } from '../../evaluator/lua/script-cache.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { OK, type Reply } from '../../evaluator/resp/reply.ts';
import { flushAll, flushDatabase } from './flush.ts';
import { type Command, type Commands, type Session, keylessCommand, sessionCommand } from './session.ts';

export const DATABASE_COMMANDS: Commands = {
  scan: { ...LISTING_COMMANDS.scan, serve: (session, args) => session.list(parseScan(args)).then(scanReply) },
  keys: {
    ...LISTING_COMMANDS.keys,
    serve: (session, [pattern]) => session.list({ pattern }).then(({ keys }) => keys),
  },
  dbsize: sessionCommand(1, count, 'readonly'),
  flushdb: flushing(flushDatabase),
  flushall: flushing(flushAll),
  script: keylessCommand(-2, script),
};

function count({ caller, database }: Session): Promise<Reply> {
  return caller.call('read', (options) => database.count(options));
}

/** FLUSHDB and FLUSHALL: [SYNC | ASYNC] */
function flushing(flush: (session: Session) => Promise<void>): Command {
  const serve = async (session: Session, args: Argv): Promise<Reply> => {
    if (args.length > 1 || !/^a?sync$/i.test(args[0] ?? 'sync')) throw syntaxError();
    await flush(session);
    return OK;
  };
  return sessionCommand(-1, serve, 'write');
}

function script(session: Session, [subcommand, ...args]: Arguments): Reply | Promise<Reply> {
  const { scripts } = session.context;
  switch (subcommand.toUpperCase()) {
    case 'LOAD':
      return load(session, args);
    case 'EXISTS':
      if ((args as Argv).length === 0) throw wrongArity('script|exists');
      return args.map((sha) => Number(scripts.get(sha) !== undefined));
    case 'FLUSH':
      scripts.clear();
      return OK;
    default:
      throw session.unknownSubcommand('SCRIPT', subcommand);
  }
}

async function load({ context }: Session, [source, ...others]: Argv): Promise<Reply> {
  if (source === undefined || others.length > 0) throw wrongArity('script|load');
  const commands = [['eval', onlyCompiled(source), '0']];
  const { results } = await context.scriptThread.evaluate([{ commands }], { items: new Map(), nowMs: 0 });
  const compileError = results[0]![0];
  return compileError ?? context.scripts.add(source);
}
