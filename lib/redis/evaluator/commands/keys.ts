import type { Argv } from '../resp/argv.ts';
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import { blindTouch } from './blind-writes.ts';
import {
  type Arguments,
  type DataCommand,
  type DataCommands,
  type TimeUnit,
  ALL_KEYS,
  READ,
  TWO_KEYS,
  WRITE,
  deadlineOf,
  parseInteger,
  syntaxError,
  wrongArity,
} from './command.ts';
import type { View } from '../view/view.ts';

const NO_KEY = -2;
const NO_DEADLINE = -1;

/** The options of EXPIRE. Each function returns whether the expiry time may change. Infinity means no TTL. */
const EXPIRE_CONDITIONS: Readonly<Record<string, (oldMs: number, newMs: number) => boolean>> = {
  NX: (oldMs) => oldMs === Infinity,
  XX: (oldMs) => oldMs !== Infinity,
  GT: (oldMs, newMs) => newMs > oldMs,
  LT: (oldMs, newMs) => newMs < oldMs,
};

const DELETE: DataCommand = {
  arity: -2,
  flags: WRITE,
  keys: ALL_KEYS,
  storesOneKeyAtMost: true,
  run(view, keys) {
    view.prepareDeletes(keys);
    return keys.filter((key) => view.delete(key)).length;
  },
  blind: (keys) => keys.map((key) => ({ kind: 'del', key })),
};

const EXISTS: DataCommand = {
  arity: -2,
  flags: ['readonly', 'divisible'],
  keys: ALL_KEYS,
  run: (view, keys) => keys.filter((key) => view.has(key)).length,
};

export const KEY_COMMANDS: DataCommands = {
  del: DELETE,
  unlink: DELETE,
  exists: EXISTS,
  // Shiplog does not track access times, so TOUCH only counts the keys that exist.
  touch: EXISTS,
  type: { arity: 2, flags: READ, run: (view, [key]) => ({ status: view.typeOf(key) }) },
  memory: { arity: -2, flags: READ, keys: keysOfMemory, run: memoryUsage },
  rename: { arity: 3, flags: WRITE, keys: TWO_KEYS, run: rename },
  renamenx: { arity: 3, flags: WRITE, keys: TWO_KEYS, run: renameIfNew },
  copy: { arity: -3, flags: WRITE, keys: TWO_KEYS, run: copy },
  expire: expireIn('EX'),
  pexpire: expireIn('PX'),
  expireat: expireIn('EXAT'),
  pexpireat: expireIn('PXAT'),
  persist: { arity: 2, flags: WRITE, run: persist },
  ttl: { arity: 2, flags: READ, run: (view, [key]) => timeToDeadline(view, key, view.nowMs, 1_000) },
  pttl: { arity: 2, flags: READ, run: (view, [key]) => timeToDeadline(view, key, view.nowMs, 1) },
  expiretime: { arity: 2, flags: READ, run: (view, [key]) => timeToDeadline(view, key, 0, 1_000) },
  pexpiretime: { arity: 2, flags: READ, run: (view, [key]) => timeToDeadline(view, key, 0, 1) },
};

function keysOfMemory([subcommand, ...args]: Argv): Argv {
  return /^usage$/i.test(subcommand!) ? args.slice(0, 1) : [];
}

/**
 * MEMORY USAGE key [SAMPLES count] replies with the size of the key and its value, as the nodes store them.
 */
function memoryUsage(view: View, [subcommand, ...args]: Arguments): Reply {
  if (!/^usage$/i.test(subcommand)) {
    throw new ReplyError(
      `ERR unknown subcommand '${subcommand.slice(0, 64)}': Shiplog's gateway lacks it for MEMORY`,
    );
  }
  const [key, ...options] = args as Argv;
  if (key === undefined) throw wrongArity('memory|usage');
  for (let index = 0; index < options.length; index += 2) {
    const count = options[index + 1];
    if (!/^samples$/i.test(options[index]!) || count === undefined || parseInteger(count) < 0n) {
      throw syntaxError();
    }
  }
  const valueBytes = view.storedBytesOf(key);
  return valueBytes === undefined ? null : key.length + valueBytes;
}

function rename(view: View, [from, to]: Arguments): Reply {
  if (view.typeOf(from) === 'none') throw new ReplyError('ERR no such key');
  if (from === to) return OK;
  view.copy(from, to);
  view.delete(from);
  return OK;
}

function renameIfNew(view: View, args: Arguments): Reply {
  const [from, to] = args;
  if (view.has(to) && view.has(from)) return 0;
  rename(view, args);
  return 1;
}

/** COPY source destination [REPLACE] */
function copy(view: View, [from, to, ...args]: Arguments): Reply {
  const options = args.map((arg) => arg.toUpperCase());
  if (options.includes('DB')) {
    throw new ReplyError("ERR Shiplog's gateway copies only within a database: leave out DB");
  }
  if (options.some((option) => option !== 'REPLACE')) throw syntaxError();
  if (from === to) throw new ReplyError('ERR source and destination objects are the same');
  const isMissing = view.typeOf(from) === 'none';
  const isTaken = options.length === 0 && view.has(to);
  if (isMissing || isTaken) return 0;
  view.copy(from, to);
  return 1;
}

/** EXPIRE key time [NX | XX] [GT | LT] */
function expireIn(unit: TimeUnit): DataCommand {
  return {
    arity: -3,
    flags: WRITE,
    run(view, [key, time, ...options], name) {
      const conditions = parseConditions(options);
      const deadlineMs = deadlineOf(view, parseInteger(time), unit, name);
      const isAllowed = conditions.every((condition) =>
        EXPIRE_CONDITIONS[condition]!(view.deadlineMsOf(key) ?? Infinity, deadlineMs),
      );
      return Number(isAllowed && view.replaceDeadline(key, deadlineMs));
    },
    blind: ([key, time, ...options]) => (options.length > 0 ? undefined : blindTouch(key, unit, time)),
  };
}

function parseConditions(options: Argv): readonly string[] {
  const unknown = options.find((option) => !(option.toUpperCase() in EXPIRE_CONDITIONS));
  if (unknown !== undefined) throw new ReplyError(`ERR Unsupported option ${unknown}`);
  const names = new Set(options.map((option) => option.toUpperCase()));
  if (names.has('NX') && names.size > 1) {
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (names.has('GT') && names.has('LT')) {
    throw new ReplyError('ERR GT and LT options at the same time are not compatible');
  }
  return [...names];
}

function persist(view: View, [key]: Arguments): Reply {
  return Number(view.deadlineMsOf(key) !== undefined && view.replaceDeadline(key, undefined));
}

function timeToDeadline(view: View, key: Bytes, fromMs: number, unitMs: number): Reply {
  const deadlineMs = view.deadlineMsOf(key);
  if (deadlineMs === undefined) return view.has(key) ? NO_DEADLINE : NO_KEY;
  return Math.round((deadlineMs - fromMs) / unitMs);
}
