/** The arguments that XREAD and XREADGROUP have in common. */
import { COMMAND_LIMITS } from '../limits.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import { parseInteger, syntaxError } from './command.ts';

type ReadCommand = 'xread' | 'xreadgroup';

export interface ReadQuery {
  readonly keys: Argv;
  readonly ids: Argv;
  readonly count: number;
  readonly timeoutMs: number | undefined;
  /** Only XREADGROUP has a group and a consumer. */
  readonly groupName: Bytes | undefined;
  readonly consumer: Bytes | undefined;
  readonly needsAck: boolean;
}

/** [GROUP group consumer] [COUNT count] [BLOCK ms] [NOACK] STREAMS key [key ...] id [id ...] */
export function parseRead(args: Argv, command: ReadCommand): ReadQuery {
  const defaultCount = command === 'xread' ? Infinity : COMMAND_LIMITS.groupReadCount;
  let count = defaultCount;
  let timeoutMs: number | undefined;
  let groupName: Bytes | undefined;
  let consumer: Bytes | undefined;
  let needsAck = true;
  for (let index = 0; index < args.length; index += 1) {
    const name = args[index]!.toUpperCase();
    const leftCount = args.length - index - 1;
    const isOfGroups = name === 'NOACK' || (name === 'GROUP' && leftCount >= 2);
    const next = (): Bytes => args[(index += 1)]!;
    if (isOfGroups && command === 'xread') {
      throw new ReplyError(
        `ERR The ${name} option is only supported by XREADGROUP. You called XREAD instead.`,
      );
    }
    if (name === 'NOACK') needsAck = false;
    else if (isOfGroups) [groupName, consumer] = [next(), next()];
    else if (leftCount === 0) break;
    else if (name === 'COUNT') count = Math.max(0, Number(parseInteger(next()))) || defaultCount;
    else if (name === 'BLOCK') timeoutMs = parseTimeoutMs(next());
    else if (name === 'STREAMS') {
      const streams = keysAndIds(args.slice(index + 1), command);
      if (command === 'xreadgroup' && groupName === undefined) {
        throw new ReplyError('ERR Missing GROUP option for XREADGROUP');
      }
      return { ...streams, count, timeoutMs, groupName, consumer, needsAck };
    } else break;
  }
  throw syntaxError();
}

export function keysOfRead(args: Argv, command: ReadCommand): Argv {
  try {
    return parseRead(args, command).keys;
  } catch (error) {
    if (error instanceof ReplyError) return [];
    throw error;
  }
}

function keysAndIds(args: Argv, command: ReadCommand): Pick<ReadQuery, 'keys' | 'ids'> {
  if (args.length % 2 === 0) {
    return { keys: args.slice(0, args.length / 2), ids: args.slice(args.length / 2) };
  }
  const symbol = command === 'xread' ? '$' : '>';
  throw new ReplyError(
    `ERR Unbalanced '${command}' list of streams: for each stream key an ID or '${symbol}' must be specified.`,
  );
}

function parseTimeoutMs(text: Bytes): number {
  const timeoutMs = Number(parseInteger(text, 'ERR timeout is not an integer or out of range'));
  if (timeoutMs < 0) throw new ReplyError('ERR timeout is negative');
  if (timeoutMs >= 2 ** 63) throw new ReplyError('ERR timeout is out of range');
  return timeoutMs === 0 ? Infinity : timeoutMs;
}
