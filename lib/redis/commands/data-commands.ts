/** The commands that run on a view. Each serves a lone call, MULTI and Lua alike. */
import type { Words } from '../resp/command-parser.ts';
import { OK, type Reply, ReplyError } from '../resp/reply.ts';
import {
  type Arguments,
  type DataCommand,
  noKeys,
  nameOf,
  argumentsOf,
  parseInteger,
  wrongArity,
} from './command.ts';
import type { View } from '../transactions/view.ts';
import { COUNTER_COMMANDS } from './counters.ts';
import { KEY_COMMANDS } from './keys.ts';
import { STRING_COMMANDS } from './strings.ts';

export const DATA_COMMANDS: ReadonlyMap<string, DataCommand> = new Map(
  Object.entries<DataCommand>({
    ...STRING_COMMANDS,
    ...COUNTER_COMMANDS,
    ...KEY_COMMANDS,
    ping: { arity: -1, keys: noKeys, run: (_view, args) => ping(args) },
    echo: { arity: 2, keys: noKeys, run: (_view, [text]) => text },
    time: {
      arity: 1,
      keys: noKeys,
      run: ({ nowMs }) => [Math.floor(nowMs / 1_000), (nowMs % 1_000) * 1_000].map(String),
    },
    // Inside MULTI this does nothing, because EXEC ends all watches.
    unwatch: { arity: 1, keys: noKeys, run: () => OK },
    eval: { arity: -3, keys: keysOfScript, run: evaluateScript },
    // A connection turns EVALSHA into EVAL if the gateway knows the script.
    evalsha: { arity: -3, keys: noKeys, run: () => ({ error: 'NOSCRIPT No matching script.' }) },
  }),
);

/** Runs a known command whose arity is right. */
export function runCommand(view: View, words: Words): Reply {
  const name = nameOf(words);
  try {
    return DATA_COMMANDS.get(name)!.run(view, argumentsOf(words), name);
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error;
    return { error: error.message };
  }
}

export function keysOfCommand(words: Words): Words {
  return DATA_COMMANDS.get(nameOf(words))!.keys?.(argumentsOf(words)) ?? [words[1]!];
}

export function ping(args: Words): Reply {
  if (args.length > 1) throw wrongArity('ping');
  return args[0] ?? { status: 'PONG' };
}

function keysOfScript([, count, ...rest]: Words): Words {
  return rest.slice(0, Number(count));
}

function evaluateScript(view: View, [source, count, ...rest]: Arguments): Reply {
  const keyCount = Number(parseInteger(count));
  if (keyCount > rest.length) throw new ReplyError("ERR Number of keys can't be greater than number of args");
  if (keyCount < 0) throw new ReplyError("ERR Number of keys can't be negative");
  return view.runScript({ source, keys: rest.slice(0, keyCount), args: rest.slice(keyCount) });
}
