/** What the commands on keys have in common, and the parsers of their arguments. */
import type { Words } from '../resp/command-parser.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../transactions/view.ts';

export interface Arity {
  /** The number of words, with the name. A negative number is a minimum, as in Redis' `COMMAND`. */
  readonly arity: number;
}

/** The arguments of a command. Its arity says how many of them are really there. */
export type Arguments = readonly [Bytes, Bytes, Bytes, ...Bytes[]];

export interface DataCommand extends Arity {
  /** Picks the keys from the arguments. By default the first argument is the only key. */
  readonly keys?: (args: Words) => Words;
  /** @throws ReplyError before it has changed the view. */
  readonly run: (view: View, args: Arguments, name: string) => Reply;
}

export type DataCommands = Readonly<Record<string, DataCommand>>;

/** The four ways to give a deadline: in seconds or milliseconds, from now or since 1970. */
export type TimeUnit = 'EX' | 'PX' | 'EXAT' | 'PXAT';

/** The longest lifetime that a node stores. */
const TTL_MS_MAX = 36_500 * 86_400_000;

export const allKeys = (args: Words): Words => args;
export const noKeys = (): Words => [];

export function nameOf(words: Words): string {
  return words[0]!.toLowerCase();
}

export function argumentsOf(words: Words): Arguments {
  return words.slice(1) as unknown as Arguments;
}

export function fitsArity({ arity }: Arity, words: Words): boolean {
  return arity < 0 ? words.length >= -arity : words.length === arity;
}

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

export function syntaxError(): ReplyError {
  return new ReplyError('ERR syntax error');
}

export function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}

export function parseInteger(text: Bytes): bigint {
  if (/^(?:0|-?[1-9]\d{0,18})$/.test(text) && isInt64(BigInt(text))) return BigInt(text);
  throw new ReplyError('ERR value is not an integer or out of range');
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
