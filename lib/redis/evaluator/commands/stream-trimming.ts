/** The options with which XADD and XTRIM remove the oldest entries of a stream. */
import { ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { Sequence } from '../stored/sequence.ts';
import { parseInteger, syntaxError } from './command.ts';
import { indexOfId, parseId } from './stream-ids.ts';

export interface Trimming {
  /** Returns how many of the oldest entries must be removed to satisfy MAXLEN or MINID. */
  readonly excessOf: (stream: Sequence) => number;
  /** True for the `~` option, which allows the trim to remove fewer entries than requested. */
  readonly isApproximate: boolean;
  readonly countMax: number;
}

/** An approximate trim (`~`) of a small stream removes entries in blocks of this size, as Redis does. */
const BLOCK_ENTRIES = 100;
/** An approximate trim without LIMIT removes at most this many entries. */
const DEFAULT_LIMIT = 10_000;

/**
 * Parses the options of XADD or XTRIM: [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold] [LIMIT count]. Returns
 * the remaining arguments as `rest`. For XADD, these are the new entry's id, fields and values.
 */
export function parseTrimming(
  args: Argv,
  command: 'xadd' | 'xtrim',
): { readonly trimming: Trimming | undefined; readonly createsStream: boolean; readonly rest: Argv } {
  let excessOf: Trimming['excessOf'] | undefined;
  let isApproximate = false;
  let limit: number | undefined;
  let createsStream = true;
  let index = 0;
  for (; index < args.length; index += 1) {
    const name = args[index]!.toUpperCase();
    const hasValue = index + 1 < args.length;
    if ((name === 'MAXLEN' || name === 'MINID') && hasValue) {
      if (excessOf !== undefined) {
        throw new ReplyError(
          'ERR syntax error, MAXLEN and MINID options at the same time are not compatible',
        );
      }
      const hasSign = index + 2 < args.length && ['~', '='].includes(args[index + 1]!);
      isApproximate = hasSign && args[index + 1] === '~';
      index += hasSign ? 2 : 1;
      excessOf = name === 'MAXLEN' ? beyondLength(args[index]!) : beforeId(args[index]!);
    } else if (name === 'LIMIT' && hasValue) {
      index += 1;
      limit = parseSize(args[index]!, name);
    } else if (command === 'xtrim') throw syntaxError();
    else if (name === 'NOMKSTREAM') createsStream = false;
    else {
      if (name !== '*') parseId(name.replace(/^(\d+)-\*$/, '$1'));
      break;
    }
  }
  if (excessOf === undefined && (limit ?? 0) > 0) {
    throw new ReplyError('ERR syntax error, LIMIT cannot be used without specifying a trimming strategy');
  }
  if (excessOf === undefined && command === 'xtrim') {
    throw new ReplyError('ERR syntax error, XTRIM must be called with a trimming strategy');
  }
  if (limit !== undefined && !isApproximate) {
    throw new ReplyError('ERR syntax error, LIMIT cannot be used without the special ~ option');
  }
  const countMax = isApproximate && limit !== 0 ? (limit ?? DEFAULT_LIMIT) : Infinity;
  return {
    trimming: excessOf && { excessOf, isApproximate, countMax },
    createsStream,
    rest: args.slice(index),
  };
}

/**
 * Trims a stream, and returns the number of removed entries. An approximate trim stops at a page boundary, so
 * it can drop leaf pages without reading them.
 */
export function trim(stream: Sequence, { excessOf, isApproximate, countMax }: Trimming): number {
  let count = Math.min(excessOf(stream), countMax);
  if (isApproximate && count > 0 && count < stream.size) {
    count = stream.boundaryBefore(count) ?? count - (count % BLOCK_ENTRIES);
  }
  stream.remove(0, count);
  return count;
}

function beyondLength(text: string): Trimming['excessOf'] {
  const length = parseSize(text, 'MAXLEN');
  return ({ size }) => Math.max(0, size - length);
}

function beforeId(text: string): Trimming['excessOf'] {
  const id = parseId(text);
  return (stream) => indexOfId(stream, id, 'oldest');
}

function parseSize(text: string, option: string): number {
  const size = Number(parseInteger(text));
  if (size < 0) throw new ReplyError(`ERR The ${option} argument must be >= 0.`);
  return size;
}
