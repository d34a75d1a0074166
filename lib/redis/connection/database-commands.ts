/** The commands on whole databases, and on the gateway's scripts. */
import { type Arguments, syntaxError, wrongArity } from '../commands/command.ts';
import { onlyCompiled } from '../lua/script-cache.ts';
import type { Words } from '../resp/command-parser.ts';
import { OK, type Reply } from '../resp/reply.ts';
import type { Database } from '../store/database.ts';
import { matchingKeys } from '../store/key-scans.ts';
import type { Session, SessionCommands } from './session.ts';

export const DATABASE_COMMANDS: SessionCommands = {
  scan: { arity: -2, run: ({ shared, database }, args) => shared.scans.scan(database, args) },
  keys: { arity: 2, run: ({ database }, [pattern]) => matchingKeys(database, pattern) },
  dbsize: { arity: 1, run: ({ database }) => database.count() },
  flushdb: { arity: -1, run: (session, args) => flush([session], args) },
  flushall: { arity: -1, run: ({ shared }, args) => flush(shared.databases, args) },
  script: { arity: -2, run: script },
};

async function flush(targets: readonly { readonly database: Database }[], args: Words): Promise<Reply> {
  if (args.length > 1 || !/^a?sync$/i.test(args[0] ?? 'sync')) throw syntaxError();
  for (const { database } of targets) await database.clear();
  return OK;
}

function script(session: Session, [subcommand, ...args]: Arguments): Reply | Promise<Reply> {
  const { scripts } = session.shared;
  switch (subcommand.toUpperCase()) {
    case 'LOAD':
      return load(session, args);
    case 'EXISTS':
      return args.map((sha) => Number(scripts.get(sha) !== undefined));
    case 'FLUSH':
      scripts.clear();
      return OK;
    default:
      throw session.unknownSubcommand('SCRIPT', subcommand);
  }
}

async function load({ shared }: Session, [source, ...others]: Words): Promise<Reply> {
  if (source === undefined || others.length > 0) throw wrongArity('script|load');
  const commands = [['eval', onlyCompiled(source), '0']];
  const { results } = await shared.scriptThread.evaluate([{ commands }], { items: new Map(), nowMs: 0 });
  const compileError = results[0]![0];
  return compileError ?? shared.scripts.add(source);
}
