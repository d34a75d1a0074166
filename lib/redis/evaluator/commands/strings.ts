import { encodeString } from '../stored/stored-value.ts';
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import { blindSet } from './blind-writes.ts';
import {
  type Arguments,
  type DataCommand,
  type DataCommands,
  type TimeUnit,
  ALL_KEYS,
  KEYS_OF_PAIRS,
  READ,
  WRITE,
  deadlineOf,
  invalidExpireTime,
  parseInteger,
  syntaxError,
  wrongArity,
} from './command.ts';
import { StringDraft } from './string-draft.ts';
import type { View } from '../view/view.ts';

interface SetOptions {
  /** NX, XX or IFEQ. */
  condition?: Option;
  /** EX, PX, EXAT, PXAT, KEEPTTL or PERSIST. */
  lifetime?: Option;
  get?: Option;
}

interface Option {
  readonly name: string;
  readonly value: Bytes;
}

type OptionGroups = Readonly<Record<string, keyof SetOptions>>;

const TIME_UNITS: OptionGroups = { EX: 'lifetime', PX: 'lifetime', EXAT: 'lifetime', PXAT: 'lifetime' };
const GETEX_OPTIONS: OptionGroups = { ...TIME_UNITS, PERSIST: 'lifetime' };
const SET_OPTIONS: OptionGroups = {
  ...TIME_UNITS,
  KEEPTTL: 'lifetime',
  NX: 'condition',
  XX: 'condition',
  IFEQ: 'condition',
  GET: 'get',
};

export const STRING_COMMANDS: DataCommands = {
  get: { arity: 2, flags: READ, readsOneValue: true, run: (view, [key]) => valueOf(view, key) },
  mget: {
    arity: -2,
    flags: ['readonly', 'divisible'],
    keys: ALL_KEYS,
    run: (view, keys) => keys.map((key) => (view.typeOf(key) === 'string' ? valueOf(view, key) : null)),
  },
  strlen: { arity: 2, flags: READ, run: (view, [key]) => view.draft(key, StringDraft).length },
  set: {
    arity: -3,
    flags: WRITE,
    run: set,
    blind: ([key, value, ...options]) => blindSet(key, value, options),
  },
  setex: setFor('EX'),
  psetex: setFor('PX'),
  getset: { arity: 3, flags: WRITE, run: (view, [key, value], name) => set(view, [key, value, 'GET'], name) },
  setnx: { arity: 3, flags: WRITE, run: setAllIfNew },
  mset: { arity: -3, flags: WRITE, keys: KEYS_OF_PAIRS, run: setAll },
  msetnx: { arity: -3, flags: WRITE, keys: KEYS_OF_PAIRS, run: setAllIfNew },
  getex: { arity: -2, flags: WRITE, run: getAndExpire },
  getdel: { arity: 2, flags: WRITE, run: getAndDelete },
  append: { arity: 3, flags: WRITE, run: append },
  getrange: { arity: 4, flags: READ, run: getRange },
  setrange: { arity: 4, flags: WRITE, run: setRange },
};

function valueOf(view: View, key: Bytes): Bytes | null {
  return view.getString(key) ?? null;
}

function setFor(unit: TimeUnit): DataCommand {
  return {
    arity: 4,
    flags: WRITE,
    run: (view, [key, time, value], name) => set(view, [key, value, unit, time], name),
    blind: ([key, time, value]) => blindSet(key, value, [unit, time]),
  };
}

/**
 * SET key value [NX | XX | IFEQ value] [GET] [EX seconds | PX ms | EXAT seconds | PXAT ms | KEEPTTL]
 *
 * A plain SET does not read its key, so that it conflicts with no other write.
 */
function set(view: View, [key, value, ...rest]: Arguments, name: string): Reply {
  const { condition, lifetime, get } = parseOptions(rest, SET_OPTIONS);
  const deadlineMs = lifetime?.name === 'KEEPTTL' ? view.deadlineMsOf(key) : deadlineIn(view, lifetime, name);
  const before = get === undefined ? null : valueOf(view, key);
  const isAllowed = condition === undefined || holds(view, key, condition);
  if (isAllowed) view.set(key, { value: encodeString(value), deadlineMs });
  if (get !== undefined) return before;
  return isAllowed ? OK : null;
}

function holds(view: View, key: Bytes, { name, value }: Option): boolean {
  if (name === 'IFEQ') return valueOf(view, key) === value;
  return name === 'NX' ? !view.has(key) : view.has(key);
}

function parseOptions(args: Bytes[], groups: OptionGroups): SetOptions {
  const options: SetOptions = {};
  const rest = args.values();
  for (const arg of rest) {
    const name = arg.toUpperCase();
    const group = groups[name];
    const value = name in TIME_UNITS || name === 'IFEQ' ? rest.next().value : '';
    if (group === undefined || value === undefined || (options[group]?.name ?? name) !== name) {
      throw syntaxError();
    }
    if (name === 'IFEQ' && options.condition !== undefined) throw syntaxError();
    options[group] = { name, value };
  }
  return options;
}

function deadlineIn(view: View, lifetime: Option | undefined, name: string): number | undefined {
  if (lifetime === undefined || lifetime.name === 'PERSIST') return undefined;
  const amount = parseInteger(lifetime.value);
  if (amount <= 0) throw invalidExpireTime(name);
  return deadlineOf(view, amount, lifetime.name as TimeUnit, name);
}

function setAll(view: View, args: Arguments, name: string): Reply {
  if (args.length % 2 !== 0) throw wrongArity(name);
  for (let index = 0; index < args.length; index += 2) {
    view.set(args[index]!, { value: encodeString(args[index + 1]!) });
  }
  return OK;
}

function setAllIfNew(view: View, args: Arguments, name: string): Reply {
  if (args.length % 2 !== 0) throw wrongArity(name);
  if (args.some((key, index) => index % 2 === 0 && view.has(key))) return 0;
  setAll(view, args, name);
  return 1;
}

/** GETEX key [EX seconds | PX ms | EXAT seconds | PXAT ms | PERSIST] */
function getAndExpire(view: View, [key, ...rest]: Arguments, name: string): Reply {
  const { lifetime } = parseOptions(rest, GETEX_OPTIONS);
  const deadlineMs = deadlineIn(view, lifetime, name);
  const value = valueOf(view, key);
  if (value === null) return null;
  if (lifetime !== undefined && (deadlineMs ?? view.deadlineMsOf(key)) !== undefined) {
    view.replaceDeadline(key, deadlineMs);
  }
  return value;
}

function getAndDelete(view: View, [key]: Arguments): Reply {
  const value = valueOf(view, key);
  view.delete(key);
  return value;
}

function append(view: View, [key, tail]: Arguments): Reply {
  return writePart(view, key, view.draft(key, StringDraft).length, tail);
}

/**
 * GETRANGE. Both offsets are inclusive. A negative offset counts from the end, and is clamped to the first
 * byte.
 */
function getRange(view: View, [key, startText, endText]: Arguments): Reply {
  const start = Number(parseInteger(startText));
  const end = Number(parseInteger(endText));
  const value = view.draft(key, StringDraft);
  if (start < 0 && start > end) return '';
  const indexOf = (offset: number): number => (offset < 0 ? Math.max(0, value.length + offset) : offset);
  return value.slice(indexOf(start), indexOf(end) + 1);
}

function setRange(view: View, [key, offsetText, part]: Arguments): Reply {
  const offset = Number(parseInteger(offsetText));
  if (offset < 0) throw new ReplyError('ERR offset is out of range');
  return part === '' ? view.draft(key, StringDraft).length : writePart(view, key, offset, part);
}

/** Writes bytes into a string value at an offset, and returns the string's new length. */
function writePart(view: View, key: Bytes, offset: number, part: Bytes): number {
  const value = view.draft(key, StringDraft);
  value.write(offset, part);
  view.saveDraft(key, value);
  return value.length;
}
