/** The types that define a Redis command, and the parsers for common arguments. */
import type { QueueType } from '../../../protocol/queues-document.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../view/view.ts';
import type { BlindWrite } from './blind-writes.ts';

export type CommandFlag =
  | 'readonly'
  | 'write'
  /** The command runs a Lua script, which may access keys that are not among the command's arguments. */
  | 'script_runner'
  /** The command reads no page, and its reply is the sum or the concatenation of its replies for each key. */
  | 'divisible'
  /** Outside MULTI and Lua, the command blocks until data is available. */
  | 'blocking'
  | 'noscript'
  | 'no_multi'
  /** Inside MULTI, the command runs immediately instead of being queued. */
  | 'ends_multi'
  | 'no_auth';

/**
 * The positions of the keys in a command's argv, as in Redis' `COMMAND`. A negative position counts from the
 * end.
 */
export interface KeyRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

export interface CommandSpec {
  /** The number of arguments, including the command name. -N means at least N, as in Redis' `COMMAND`. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  /** Says which arguments are keys. By default, the first argument is the only key. */
  readonly keys?: KeyRange | ((args: Argv) => Argv);
  /** What `COMMAND` reports if `keys` is a function: only fixed keys, such as ZUNIONSTORE's destination. */
  readonly fixedKeys?: KeyRange;
  /** Says which arguments are shard channels. They are no keys, but `COMMAND` reports them as such. */
  readonly shardChannels?: KeyRange;
}

/**
 * The arguments after the command name. The type declares at least three for easy destructuring, but only the
 * command's arity guarantees how many exist.
 */
export type Arguments = readonly [Bytes, Bytes, Bytes, ...Bytes[]];

export interface DataCommand extends CommandSpec {
  /** Executes the command. @throws ReplyError, but only before the command has changed any key. */
  readonly run: (view: View, args: Arguments, name: string) => Reply;
  /**
   * True if the reply depends only on the value of the first key, and not on its TTL, the time or random
   * numbers.
   */
  readonly readsOneValue?: true;
  /** True for a write that gives at most one key a value, however many it reads or deletes. */
  readonly storesOneKeyAtMost?: true;
  /** Translates the command into blind writes. Returns undefined if these arguments need a read. */
  readonly blind?: (args: Arguments) => readonly BlindWrite[] | undefined;
  /**
   * Describes what a blocking command waits for. Returns undefined if it does not block with these arguments.
   * @throws ReplyError if the arguments are invalid.
   */
  readonly blocks?: (args: Arguments) => Blocking | undefined;
}

/**
 * Describes a blocking command to the gateway and the primary, which do the waiting. The command's own `run`
 * never blocks: it replies nil if there is no data.
 */
export interface Blocking {
  /** The command waits until one of `keys` has this type and contains an element. */
  readonly type: QueueType;
  readonly keys: Argv;
  /**
   * The arguments for retries. A pop's timeout is replaced by 0, so that pops that differ only in their
   * timeouts can share a wait queue.
   */
  readonly args: Argv;
  /** Infinity means no timeout. */
  readonly timeoutMs: number;
  /** Returns a command that puts back what a disconnected client popped, given its reply's strings. */
  readonly undo?: (taken: Argv) => Argv;
  /**
   * True for XREADGROUP. Unlike a pop, it leaves a disconnected client's entries pending, and fails if its
   * key is deleted.
   */
  readonly delivers?: true;
  /**
   * Resolves arguments whose meaning depends on when the command arrived, such as XREAD's `$`, to fixed
   * values.
   */
  readonly pinning?: Pinning;
}

export interface Pinning {
  readonly reads: readonly Argv[];
  /** Returns the resolved arguments for all retries, given the replies to `reads`. */
  readonly pin: (replies: readonly Reply[]) => Argv;
}

export type DataCommands = Readonly<Record<string, DataCommand>>;

export type TimeUnit = 'EX' | 'PX' | 'EXAT' | 'PXAT';

/** The longest TTL that the store supports. */
const TTL_MS_MAX = 36_500 * 86_400_000;

export const READ: readonly CommandFlag[] = ['readonly'];
export const WRITE: readonly CommandFlag[] = ['write'];

export const ONE_KEY: KeyRange = { first: 1, last: 1, step: 1 };
export const NO_KEYS: KeyRange = { first: 0, last: 0, step: 0 };
export const TWO_KEYS: KeyRange = { first: 1, last: 2, step: 1 };
export const ALL_KEYS: KeyRange = { first: 1, last: -1, step: 1 };
export const KEYS_OF_PAIRS: KeyRange = { first: 1, last: -1, step: 2 };

/** Returns the positions of a command's keys, or undefined if the positions depend on the arguments. */
export function keyRangeOf({ keys = ONE_KEY }: CommandSpec): KeyRange | undefined {
  return typeof keys === 'function' ? undefined : keys;
}

export function keysOf({ keys = ONE_KEY }: CommandSpec, argv: Argv): Argv {
  if (typeof keys === 'function') return keys(argumentsOf(argv));
  const { first, last, step } = keys;
  if (step === 0) return [];
  const range = argv.slice(first, last < 0 ? argv.length + last + 1 : last + 1);
  return step === 1 ? range : range.filter((_, index) => index % step === 0);
}

/** Returns the keys from arguments of the form `numkeys key [key ...]`. */
export function countedKeys([count, ...rest]: Argv): Argv {
  return Number(count) >= 0 && Number(count) <= rest.length ? rest.slice(0, Number(count)) : [];
}

/** Returns true for a write command that does not list its keys, such as FLUSHDB or a script with no KEYS. */
export function mayWriteAnyKey(command: CommandSpec, argv: Argv): boolean {
  const namesKeys = command.keys !== NO_KEYS && !command.flags.includes('script_runner');
  return !namesKeys && command.flags.includes('write') && keysOf(command, argv).length === 0;
}

export function nameOf(argv: Argv): string {
  return argv[0]!.toLowerCase();
}

export function argumentsOf(argv: Argv): Arguments {
  return argv.slice(1) as unknown as Arguments;
}

export function fitsArity({ arity }: CommandSpec, argv: Argv): boolean {
  return arity < 0 ? argv.length >= -arity : argv.length === arity;
}

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

/** Quotes an argument for an error message. As in Redis, the text is cut at the first zero byte. */
export function quoted(arg: Bytes): string {
  return `'${arg.split('\0', 1)[0]}'`;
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
 * Parses inclusive start and stop indexes, as in LRANGE. Negative indexes count from the end.
 * @returns a function that clamps the range to a collection's size. Its `end` is exclusive. An empty range
 *   starts and ends at 0.
 */
export function parseIndexRange(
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

/** Converts an expiry argument to a Unix time in ms. `name` is the command's name, for the error message. */
export function deadlineOf({ nowMs }: View, amount: bigint, unit: TimeUnit, name: string): number {
  const amountMs = unit.startsWith('E') ? 1_000n * amount : amount;
  const deadlineMs = unit.endsWith('AT') ? amountMs : amountMs + BigInt(nowMs);
  if (!isInt64(amountMs) || !isInt64(deadlineMs)) throw invalidExpireTime(name);
  return Math.min(Number(deadlineMs), nowMs + TTL_MS_MAX);
}
