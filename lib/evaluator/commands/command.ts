/** What defines a command, and the parsers of common arguments. */
import type { QueueType } from '../../protocol/queues-document.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../view/view.ts';
import type { BlindWrite } from './blind-writes.ts';

export type CommandFlag =
  | 'readonly'
  | 'write'
  /** The command runs Lua, which may use keys that the command does not name. */
  | 'script_runner'
  /** Outside a transaction, the command may run in parts, each on some of its keys. */
  | 'divisible'
  /** Outside MULTI and Lua, the command waits while it finds nothing. */
  | 'blocking'
  | 'noscript'
  | 'no_multi'
  /** After MULTI, the command runs at once. */
  | 'ends_multi'
  /** The command needs no AUTH before it. */
  | 'no_auth';

/** The places of the keys among a command's words. A negative place counts from the end. */
export interface KeyRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

export interface CommandSpec {
  /** The number of words, with the name. A negative number is a minimum, as in Redis' `COMMAND`. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  /** By default the first argument is the only key. */
  readonly keys?: KeyRange | ((args: Words) => Words);
  /** If `keys` is a function, `COMMAND` reports these keys, whose positions don't depend on the arguments. */
  readonly fixedKeys?: KeyRange;
}

/** The arguments of a command. Its arity says how many of them are really there. */
export type Arguments = readonly [Bytes, Bytes, Bytes, ...Bytes[]];

export interface DataCommand extends CommandSpec {
  /** @throws ReplyError before it has changed the view. */
  readonly run: (view: View, args: Arguments, name: string) => Reply;
  /** True if the reply depends only on the value of the first key: not on its deadline, the time or chance. */
  readonly readsOneValue?: true;
  /** Returns writes that do the same as `run` without a read, if these arguments allow that. */
  readonly blind?: (args: Arguments) => readonly BlindWrite[] | undefined;
  /** Says how a blocking command waits. It returns undefined if these arguments ask for no wait. @throws ReplyError. */
  readonly blocks?: (args: Arguments) => Blocking | undefined;
}

/** What gateway and primary have to know of a command that may wait. The command's own `run` never waits, and replies nil. */
export interface Blocking {
  /** The command waits for a member of this type in one of these keys. */
  readonly type: QueueType;
  readonly keys: Words;
  /** These arguments do the same as the given ones. Commands that differ only in their timeouts may share them. */
  readonly args: Words;
  /** This is Infinity for a command that waits for ever. */
  readonly timeoutMs: number;
  /** A command that takes a member has this. It gets the strings of the reply, and returns a command that undoes it. */
  readonly undo?: (taken: Words) => Words;
  /** True if the command notes what it gets as delivered, which nothing undoes. It fails when its key is deleted. */
  readonly delivers?: true;
  /** A command whose arguments refer to the moment of its arrival has this. */
  readonly pinning?: Pinning;
}

export interface Pinning {
  readonly reads: readonly Words[];
  /** Returns the arguments for all later attempts, from the replies of `reads`. */
  readonly pin: (replies: readonly Reply[]) => Words;
}

export type DataCommands = Readonly<Record<string, DataCommand>>;

/** The four ways to give a deadline: in seconds or milliseconds, from now or since 1970. */
export type TimeUnit = 'EX' | 'PX' | 'EXAT' | 'PXAT';

/** The longest lifetime that a node stores. */
const TTL_MS_MAX = 36_500 * 86_400_000;

export const READ: readonly CommandFlag[] = ['readonly'];
export const WRITE: readonly CommandFlag[] = ['write'];

export const ONE_KEY: KeyRange = { first: 1, last: 1, step: 1 };
export const NO_KEYS: KeyRange = { first: 0, last: 0, step: 0 };
export const TWO_KEYS: KeyRange = { first: 1, last: 2, step: 1 };
export const ALL_KEYS: KeyRange = { first: 1, last: -1, step: 1 };
export const KEYS_OF_PAIRS: KeyRange = { first: 1, last: -1, step: 2 };

/** Returns undefined if the places depend on the arguments. */
export function keyRangeOf({ keys = ONE_KEY }: CommandSpec): KeyRange | undefined {
  return typeof keys === 'function' ? undefined : keys;
}

export function keysOf({ keys = ONE_KEY }: CommandSpec, words: Words): Words {
  if (typeof keys === 'function') return keys(argumentsOf(words));
  const { first, last, step } = keys;
  if (step === 0) return [];
  const range = words.slice(first, last < 0 ? words.length + last + 1 : last + 1);
  return step === 1 ? range : range.filter((_, index) => index % step === 0);
}

/** Returns the keys of arguments that begin with their number. */
export function countedKeys([count, ...rest]: Words): Words {
  return Number(count) >= 0 && Number(count) <= rest.length ? rest.slice(0, Number(count)) : [];
}

/** Returns true for a write that names no keys: a flush, or a script that declares none. */
export function mayWriteAnyKey(command: CommandSpec, words: Words): boolean {
  const namesKeys = command.keys !== NO_KEYS && !command.flags.includes('script_runner');
  return !namesKeys && command.flags.includes('write') && keysOf(command, words).length === 0;
}

export function nameOf(words: Words): string {
  return words[0]!.toLowerCase();
}

export function argumentsOf(words: Words): Arguments {
  return words.slice(1) as unknown as Arguments;
}

export function fitsArity({ arity }: CommandSpec, words: Words): boolean {
  return arity < 0 ? words.length >= -arity : words.length === arity;
}

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

/** Quotes a word for an error. As in Redis, it ends at its first zero byte. */
export function quoted(word: Bytes): string {
  return `'${word.split('\0', 1)[0]}'`;
}

export function syntaxError(): ReplyError {
  return new ReplyError('ERR syntax error');
}

export function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}

export function parseInteger(text: Bytes, message = 'ERR value is not an integer or out of range'): bigint {
  if (/^(?:0|-?[1-9]\d{0,18})$/.test(text) && isInt64(BigInt(text))) return BigInt(text);
  throw new ReplyError(message);
}

export function parsePositive(text: Bytes, message: string): number {
  const count = parseCount(text, message);
  if (count === 0) throw new ReplyError(message);
  return count;
}

export function parseCount(text: Bytes, message = 'ERR value is out of range, must be positive'): number {
  const count = Number(parseInteger(text, message));
  if (count < 0) throw new ReplyError(message);
  return count;
}

/**
 * Parses the first and the last place of a range, which count from the end if they are negative.
 * @returns a function that fits the range to a size. Its `end` is behind the range. An empty range is at place 0.
 */
export function parsePlaces(
  firstText: Bytes,
  lastText: Bytes,
): (size: number) => { readonly start: number; readonly end: number } {
  const first = Number(parseInteger(firstText));
  const last = Number(parseInteger(lastText));
  return (size) => {
    const start = Math.max(0, first < 0 ? size + first : first);
    const end = Math.min(size, (last < 0 ? size + last : last) + 1);
    return start < end ? { start, end } : { start: 0, end: 0 };
  };
}

export function invalidExpireTime(name: string): ReplyError {
  return new ReplyError(`ERR invalid expire time in '${name}' command`);
}

/** Returns the deadline in ms since 1970. `name` is that of the command. */
export function deadlineOf({ nowMs }: View, amount: bigint, unit: TimeUnit, name: string): number {
  const amountMs = unit.startsWith('E') ? 1_000n * amount : amount;
  const deadlineMs = unit.endsWith('AT') ? amountMs : amountMs + BigInt(nowMs);
  if (!isInt64(amountMs) || !isInt64(deadlineMs)) throw invalidExpireTime(name);
  return Math.min(Number(deadlineMs), nowMs + TTL_MS_MAX);
}
