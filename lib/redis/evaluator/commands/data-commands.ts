/**
 * The table of commands that operate on data. One definition serves standalone commands, MULTI and Lua
 * scripts.
 */
import { HASH_COMMANDS } from './hashes.ts';
import { LIST_COMMANDS } from './lists.ts';
import { POP_COMMANDS, isPop } from './pops.ts';
import { SELECT } from './select.ts';
import { SET_COMMANDS } from './sets.ts';
import { SORTED_COMBINATION_COMMANDS } from './sorted-combinations.ts';
import { SORTED_SET_COMMANDS } from './sorted-sets.ts';
import { STREAM_COMMANDS } from './streams.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, LimitError, OK, type Reply, ReplyError } from '../resp/reply.ts';
import {
  type Arguments,
  type DataCommand,
  NO_KEYS,
  countedKeys,
  keysOf,
  nameOf,
  argumentsOf,
  parseInteger,
  wrongArity,
} from './command.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import { checkBounds } from '../view/bounds.ts';
import type { View } from '../view/view.ts';
import { BIT_FIELD_COMMANDS } from './bit-fields.ts';
import { BITMAP_COMMANDS } from './bitmaps.ts';
import { COUNTER_COMMANDS } from './counters.ts';
import { GROUP_ADMIN_COMMANDS } from './group-admin.ts';
import { GROUP_DELIVERY_COMMANDS } from './group-deliveries.ts';
import { HYPERLOGLOG_COMMANDS } from './hyperloglogs.ts';
import { KEY_COMMANDS } from './keys.ts';
import { LISTING_COMMANDS } from './listings.ts';
import { MESSAGE_COMMANDS } from './messages.ts';
import { STRING_COMMANDS } from './strings.ts';

export const PING: DataCommand = { arity: -1, flags: [], keys: NO_KEYS, run: (_view, args) => ping(args) };
/** Inside MULTI, UNWATCH does nothing, because EXEC clears all watches anyway. */
export const UNWATCH: DataCommand = { arity: 1, flags: ['noscript'], keys: NO_KEYS, run: () => OK };
const EVAL: DataCommand = {
  arity: -3,
  flags: ['write', 'script_runner', 'noscript'],
  keys: (args) => countedKeys(args.slice(1)),
  run: evaluateScript,
};
const EVAL_RO: DataCommand = { ...EVAL, flags: ['readonly', 'script_runner', 'noscript'] };
const SHA1_LENGTH = 40;
const NO_SCRIPT: Reply = { error: 'NOSCRIPT No matching script.' };

export const COLLECTION_COMMANDS = { ...HASH_COMMANDS, ...SET_COMMANDS, ...SORTED_SET_COMMANDS };

export const DATA_COMMANDS: ReadonlyMap<string, DataCommand> = new Map(
  Object.entries<DataCommand>({
    ...STRING_COMMANDS,
    ...COUNTER_COMMANDS,
    ...BIT_FIELD_COMMANDS,
    ...BITMAP_COMMANDS,
    ...HYPERLOGLOG_COMMANDS,
    ...COLLECTION_COMMANDS,
    ...LIST_COMMANDS,
    ...POP_COMMANDS,
    ...SORTED_COMBINATION_COMMANDS,
    ...STREAM_COMMANDS,
    ...GROUP_ADMIN_COMMANDS,
    ...GROUP_DELIVERY_COMMANDS,
    ...KEY_COMMANDS,
    ...LISTING_COMMANDS,
    ...MESSAGE_COMMANDS,
    ping: PING,
    echo: { arity: 2, flags: [], keys: NO_KEYS, run: (_view, [text]) => text },
    time: { arity: 1, flags: [], keys: NO_KEYS, run: (view) => view.time() },
    select: SELECT,
    unwatch: UNWATCH,
    eval: EVAL,
    eval_ro: EVAL_RO,
    // The gateway rewrites EVALSHA to EVAL if it has the script cached, so only unknown scripts get here.
    evalsha: { ...EVAL, run: refuseUnknownScript },
    evalsha_ro: { ...EVAL_RO, run: refuseUnknownScript },
  }),
);

/** Returns the definition of a command, which must exist in `DATA_COMMANDS`. */
export function dataCommandOf(argv: Argv): DataCommand {
  return DATA_COMMANDS.get(nameOf(argv))!;
}

/**
 * Runs a command whose name and arity the caller has validated.
 * @throws SplitAndRetry if the commands so far exceed the limits on memory or on the number of keys.
 */
export function runCommand(view: View, argv: Argv): Reply {
  const command = dataCommandOf(argv);
  if (command.flags.includes('readonly') && !command.flags.includes('script_runner')) {
    for (const key of keysOf(command, argv)) view.transaction.counts[view.has(key) ? 'hits' : 'misses'] += 1;
  }
  view.transaction.flows.isPopping = isPop(argv);
  view.transaction.hasPopped ||= view.transaction.flows.isPopping;
  let reply: Reply;
  try {
    reply = command.run(view, argumentsOf(argv), nameOf(argv));
  } catch (error) {
    if (!(error instanceof ReplyError) || error instanceof SplitAndRetry) throw error;
    if (error instanceof LimitError) view.transaction.metLimit = error.message;
    reply = { error: error.message };
  }
  checkBounds(view);
  return reply;
}

export function ping(args: Argv): Reply {
  if (args.length > 1) throw wrongArity('ping');
  return args[0] ?? { status: 'PONG' };
}

function evaluateScript(view: View, [source, count, ...rest]: Arguments, name: string): Reply {
  const keyCount = parseKeyCount(count, rest);
  return view.runScript({
    source,
    keys: rest.slice(0, keyCount),
    args: rest.slice(keyCount),
    isReadOnly: name === 'eval_ro',
  });
}

/** As in Valkey, an invalid `numkeys` is reported before NOSCRIPT if the SHA-1 has the right length. */
function refuseUnknownScript(_view: View, [sha, count, ...rest]: Arguments): Reply {
  if (sha.length === SHA1_LENGTH) parseKeyCount(count, rest);
  return NO_SCRIPT;
}

function parseKeyCount(count: Bytes, rest: Argv): number {
  const keyCount = Number(parseInteger(count));
  if (keyCount > rest.length) throw new ReplyError("ERR Number of keys can't be greater than number of args");
  if (keyCount < 0) throw new ReplyError("ERR Number of keys can't be negative");
  return keyCount;
}
