/**
 * The commands that pop or move elements from either end of a list or sorted set. The blocking variants reply
 * nil here, and leave the waiting to the caller (see `Blocking`).
 */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { Scored } from '../stored/sorted-run.ts';
import type { View } from '../view/view.ts';
import {
  type Arguments,
  type CommandFlag,
  type DataCommand,
  type DataCommands,
  type KeyRange,
  TWO_KEYS,
  WRITE,
  countedKeys,
  nameOf,
  parseCount,
  parsePositive,
  syntaxError,
  wrongArity,
} from './command.ts';
import { type ListEnd, elementsOf, push } from './lists.ts';
import { removeMembers } from './members.ts';
import { membersAtEnd, parseScore } from './ranges.ts';

interface Move {
  readonly source: Bytes;
  readonly destination: Bytes;
  readonly from: ListEnd;
  readonly to: ListEnd;
}

/** The parts of LMPOP and ZMPOP that depend on the data type. */
interface ManyPop {
  readonly type: 'list' | 'zset';
  readonly ends: Argv;
  readonly take: (view: View, key: Bytes, end: string, count: number) => Reply[];
  readonly undo: (key: Bytes, end: string, taken: Argv) => Argv;
}

const NULL_ARRAY: Reply = { isNullArray: true };
const BLOCKING_WRITE: readonly CommandFlag[] = ['write', 'blocking'];
const KEYS_BEFORE_TIMEOUT: KeyRange = { first: 1, last: -2, step: 1 };
const PUSH_AT = { left: 'lpush', right: 'rpush' } as const;
/**
 * A script that reverses an LMOVE, unless another client has already removed the element from the
 * destination.
 */
const UNDO_MOVE = `if redis.call('lrem', KEYS[2], ARGV[2], ARGV[3]) == 1 then redis.call(ARGV[1], KEYS[1], ARGV[3]) end`;

const FROM_LISTS: ManyPop = {
  type: 'list',
  ends: ['left', 'right'],
  take: (view, key, end, count) => pop(view, key, end as ListEnd, count),
  undo: (key, end, elements) => [PUSH_AT[end as ListEnd], key, ...elements.toReversed()],
};
const FROM_SORTED_SETS: ManyPop = {
  type: 'zset',
  ends: ['min', 'max'],
  take: (view, key, end, count) => popScored(view, key, end === 'max', count).map(scoredReply),
  // The reply lists `member score`, but ZADD takes `score member`.
  undo: (key, _end, namesAndScores) => ['zadd', key, 'NX', ...namesAndScores.toReversed()],
};

export const POP_COMMANDS: DataCommands = {
  lpop: popping('left'),
  rpop: popping('right'),
  blpop: blockingPop('left'),
  brpop: blockingPop('right'),
  lmove: { arity: 5, flags: WRITE, keys: TWO_KEYS, run: (view, args) => move(view, parseMove(args)) },
  rpoplpush: { arity: 3, flags: WRITE, keys: TWO_KEYS, run: (view, args) => move(view, rightToLeft(args)) },
  blmove: blockingMove(6, parseMove),
  brpoplpush: blockingMove(4, rightToLeft),
  zpopmin: poppingScored({ isHighest: false }),
  zpopmax: poppingScored({ isHighest: true }),
  bzpopmin: blockingPopScored({ isHighest: false }),
  bzpopmax: blockingPopScored({ isHighest: true }),
  lmpop: poppingMany(FROM_LISTS),
  zmpop: poppingMany(FROM_SORTED_SETS),
  blmpop: blockingPopMany(FROM_LISTS),
  bzmpop: blockingPopMany(FROM_SORTED_SETS),
};

export function isPop(argv: Argv): boolean {
  return Object.hasOwn(POP_COMMANDS, nameOf(argv));
}

/** LPOP key [count] */
function popping(end: ListEnd): DataCommand {
  return {
    arity: -2,
    flags: WRITE,
    run(view, [key, ...counts], name) {
      if (counts.length > 1) throw wrongArity(name);
      if (counts.length < 1) return pop(view, key, end, 1)[0] ?? null;
      const count = parseCount(counts[0]);
      return view.sequence(key, 'list').size === 0 ? NULL_ARRAY : pop(view, key, end, count);
    },
  };
}

function pop(view: View, key: Bytes, end: ListEnd, countMax: number): Bytes[] {
  const list = view.sequence(key, 'list');
  const count = Math.min(countMax, list.size);
  if (count === 0) return [];
  const start = end === 'left' ? 0 : list.size - count;
  const elements = elementsOf(list, start, start + count);
  list.remove(start, start + count);
  view.saveMembers(key, list);
  for (const element of elements) view.transaction.noteRemoved(element);
  return end === 'left' ? elements : elements.reverse();
}

/** BLPOP key [key ...] timeout */
function blockingPop(end: ListEnd): DataCommand {
  return {
    arity: -3,
    flags: BLOCKING_WRITE,
    keys: KEYS_BEFORE_TIMEOUT,
    run: (view, args) => fromFirstKey(args, (key) => pop(view, key, end, 1)),
    blocks: (args) => ({
      type: 'list',
      keys: args.slice(0, -1),
      args: withoutTimeout(args),
      timeoutMs: parseTimeoutMs(args),
      undo: (keyAndElement) => [PUSH_AT[end], ...keyAndElement],
    }),
  };
}

/** Tries to pop from each key in order. Replies with the first non-empty key, followed by what was popped. */
function fromFirstKey(args: Argv, take: (key: Bytes) => readonly Reply[]): Reply {
  parseTimeoutMs(args);
  for (const key of args.slice(0, -1)) {
    const taken = take(key);
    if (taken.length > 0) return [key, ...taken];
  }
  return NULL_ARRAY;
}

function withoutTimeout(args: Argv): Argv {
  return [...args.slice(0, -1), '0'];
}

/** Parses the last argument as a timeout in seconds. Returns milliseconds, or Infinity for 0. */
function parseTimeoutMs(args: Argv): number {
  const timeoutMs = Math.ceil(1_000 * parseScore(args.at(-1)!, 'ERR timeout is not a float or out of range'));
  if (timeoutMs < 0) throw new ReplyError('ERR timeout is negative');
  if (timeoutMs >= 2 ** 63) throw new ReplyError('ERR timeout is out of range');
  return timeoutMs === 0 ? Infinity : timeoutMs;
}

/** Parses LMOVE's arguments: source destination LEFT|RIGHT LEFT|RIGHT */
function parseMove([source, destination, from, to]: Arguments): Move {
  return { source, destination, from: parseEnd(from), to: parseEnd(to!) };
}

function parseEnd(text: Bytes): ListEnd {
  const end = text.toLowerCase();
  if (end !== 'left' && end !== 'right') throw syntaxError();
  return end;
}

function rightToLeft([source, destination]: Arguments): Move {
  return { source, destination, from: 'right', to: 'left' };
}

function move(view: View, { source, destination, from, to }: Move): Reply {
  if (view.sequence(source, 'list').size === 0) return null;
  // Check the destination's type first, so that a WRONGTYPE error leaves the source unchanged.
  view.sequence(destination, 'list');
  const deadlineMs = view.deadlineMsOf(destination);
  const [element] = pop(view, source, from, 1);
  if (element === undefined) return null;
  push(view, destination, to, [element]);
  // Rotating a list with one element briefly deletes the key, so restore its TTL.
  if (source === destination) view.replaceDeadline(destination, deadlineMs);
  return element;
}

function blockingMove(arity: number, parse: (args: Arguments) => Move): DataCommand {
  return {
    arity,
    flags: BLOCKING_WRITE,
    keys: TWO_KEYS,
    run(view, args) {
      const parsed = parse(args);
      parseTimeoutMs(args);
      return move(view, parsed);
    },
    blocks(args) {
      const { source, destination, from, to } = parse(args);
      const count = to === 'left' ? '1' : '-1';
      return {
        type: 'list',
        keys: [source],
        args: withoutTimeout(args),
        timeoutMs: parseTimeoutMs(args),
        undo: ([element]) => ['eval', UNDO_MOVE, '2', source, destination, PUSH_AT[from], count, element!],
      };
    },
  };
}

/** ZPOPMIN key [count] */
function poppingScored({ isHighest }: { readonly isHighest: boolean }): DataCommand {
  return {
    arity: -2,
    flags: WRITE,
    run(view, [key, ...counts]) {
      if (counts.length > 1) throw syntaxError();
      if (counts.length < 1) return popScored(view, key, isHighest, 1).flatMap(scoredReply);
      return { pairs: popScored(view, key, isHighest, parseCount(counts[0])).map(scoredReply) };
    },
  };
}

function popScored(view: View, key: Bytes, isHighest: boolean, count: number): Scored[] {
  const taken = membersAtEnd(view.members(key, 'zset'), count, isHighest);
  const names = taken.map(([name]) => name);
  removeMembers(view, key, 'zset', names);
  return taken;
}

function scoredReply([name, score]: Scored): [Reply, Reply] {
  return [name, { double: score }];
}

/** BZPOPMIN key [key ...] timeout */
function blockingPopScored({ isHighest }: { readonly isHighest: boolean }): DataCommand {
  return {
    arity: -3,
    flags: BLOCKING_WRITE,
    keys: KEYS_BEFORE_TIMEOUT,
    run: (view, args) => fromFirstKey(args, (key) => popScored(view, key, isHighest, 1).flatMap(scoredReply)),
    blocks: (args) => ({
      type: 'zset',
      keys: args.slice(0, -1),
      args: withoutTimeout(args),
      timeoutMs: parseTimeoutMs(args),
      undo: ([key, name, score]) => ['zadd', key!, 'NX', score!, name!],
    }),
  };
}

/** LMPOP and ZMPOP: numkeys key [key ...] LEFT|RIGHT or MIN|MAX [COUNT count] */
function poppingMany(kind: ManyPop): DataCommand {
  return { arity: -4, flags: WRITE, keys: countedKeys, run: (view, args) => popMany(view, kind, args) };
}

/** BLMPOP and BZMPOP take a timeout, followed by the arguments of LMPOP and ZMPOP. */
function blockingPopMany(kind: ManyPop): DataCommand {
  return {
    arity: -5,
    flags: BLOCKING_WRITE,
    keys: (args) => countedKeys(args.slice(1)),
    run(view, [timeout, ...args]) {
      parseMany(kind, args);
      parseTimeoutMs([timeout]);
      return popMany(view, kind, args);
    },
    blocks([timeout, ...args]) {
      const { keys, end } = parseMany(kind, args);
      return {
        type: kind.type,
        keys,
        args: ['0', ...args],
        timeoutMs: parseTimeoutMs([timeout]),
        undo: ([key, ...taken]) => kind.undo(key!, end, taken),
      };
    },
  };
}

function popMany(view: View, kind: ManyPop, args: Argv): Reply {
  const { keys, end, count } = parseMany(kind, args);
  for (const key of keys) {
    const taken = kind.take(view, key, end, count);
    if (taken.length > 0) return [key, taken];
  }
  return NULL_ARRAY;
}

function parseMany(
  { ends }: ManyPop,
  [keyCountText, ...args]: Argv,
): { keys: Argv; end: string; count: number } {
  const keyCount = parsePositive(keyCountText!, 'ERR numkeys should be greater than 0');
  const [endText = '', option, countText, ...surplus] = args.slice(keyCount);
  const end = endText.toLowerCase();
  const hasCount = option?.toUpperCase() === 'COUNT' && countText !== undefined;
  if (!ends.includes(end) || (option !== undefined && !hasCount)) throw syntaxError();
  const count = hasCount ? parsePositive(countText, 'ERR count should be greater than 0') : 1;
  if (surplus.length > 0) throw syntaxError();
  return { keys: args.slice(0, keyCount), end, count };
}
