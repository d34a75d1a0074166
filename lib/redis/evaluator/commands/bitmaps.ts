/** The commands that treat a string as an array of bits. Bit 0 is the highest bit of the first byte. */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import { encodeString } from '../stored/stored-value.ts';
import type { View } from '../view/view.ts';
import { parseBitOffset } from './bit-fields.ts';
import { type Arguments, type DataCommands, READ, WRITE, parseInteger, syntaxError } from './command.ts';
import { StringDraft } from './string-draft.ts';

/**
 * The range argument of BITCOUNT and BITPOS. Both offsets are inclusive. A negative offset counts from the
 * end.
 */
interface BitRange {
  readonly first: number;
  readonly last: number;
  readonly unitBits: number;
}

const BIT_COUNTS = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length);
const OPERATORS: Readonly<Record<string, (one: number, other: number) => number>> = {
  AND: (one, other) => one & other,
  OR: (one, other) => one | other,
  XOR: (one, other) => one ^ other,
};

export const BITMAP_COMMANDS: DataCommands = {
  setbit: { arity: 4, flags: WRITE, run: setBit },
  getbit: { arity: 3, flags: READ, readsOneValue: true, run: getBit },
  bitcount: { arity: -2, flags: READ, run: countBits },
  bitpos: { arity: -3, flags: READ, run: findBit },
  bitop: { arity: -4, flags: WRITE, keys: { first: 2, last: -1, step: 1 }, run: combine },
};

function setBit(view: View, [key, offsetText, bit]: Arguments): Reply {
  const offset = parseBitOffset(offsetText);
  if (bit !== '0' && bit !== '1') throw new ReplyError('ERR bit is not an integer or out of range');
  const value = view.draft(key, StringDraft);
  const index = Math.floor(offset / 8);
  const before = value.slice(index, index + 1);
  const byte = before.charCodeAt(0) || 0;
  const after = String.fromCharCode(bit === '1' ? byte | maskOf(offset) : byte & ~maskOf(offset));
  if (after !== before) {
    value.write(index, after);
    view.saveDraft(key, value);
  }
  return Number((byte & maskOf(offset)) !== 0);
}

function getBit(view: View, [key, offsetText]: Arguments): Reply {
  const offset = parseBitOffset(offsetText);
  const index = Math.floor(offset / 8);
  const byte =
    view
      .draft(key, StringDraft)
      .slice(index, index + 1)
      .charCodeAt(0) || 0;
  return Number((byte & maskOf(offset)) !== 0);
}

/** BITCOUNT key [start [end [BYTE | BIT]]] */
function countBits(view: View, [key, ...args]: Arguments): Reply {
  const range = parseRange(args);
  const value = view.getString(key) ?? '';
  if (range.last < range.first && range.first < 0) return 0;
  const [firstBit, lastBit] = bitsOf(range, value);
  let count = 0;
  for (let index = firstBit >> 3; firstBit <= lastBit && index <= lastBit >> 3; index += 1) {
    count += BIT_COUNTS[value.charCodeAt(index) & maskWithin(index, firstBit, lastBit)]!;
  }
  return count;
}

/** BITPOS key bit [start [end [BYTE | BIT]]]. Without an end, the string counts as padded with zeros. */
function findBit(view: View, [key, bitText, ...args]: Arguments): Reply {
  const bit = Number(parseInteger(bitText));
  if (bit !== 0 && bit !== 1) throw new ReplyError('ERR The bit argument must be 1 or 0.');
  const range = parseRange(args);
  const value = view.getString(key);
  if (value === undefined) return bit === 1 ? -1 : 0;
  const [firstBit, lastBit] = bitsOf(range, value);
  if (firstBit > lastBit) return -1;
  for (let index = firstBit >> 3; index <= lastBit >> 3; index += 1) {
    const byte = bit === 1 ? value.charCodeAt(index) : ~value.charCodeAt(index);
    const matches = byte & maskWithin(index, firstBit, lastBit);
    if (matches !== 0) return 8 * index + Math.clz32(matches) - 24;
  }
  return bit === 0 && args.length < 2 ? lastBit + 1 : -1;
}

function parseRange([first = '0', last = '-1', unit = 'BYTE', ...surplus]: Argv): BitRange {
  if (surplus.length > 0) throw syntaxError();
  const firstIndex = Number(parseInteger(first));
  if (!/^(bit|byte)$/i.test(unit)) throw syntaxError();
  return { first: firstIndex, last: Number(parseInteger(last)), unitBits: /^bit$/i.test(unit) ? 1 : 8 };
}

/** Returns the offsets of a range's first and last bit. An index before the string's start counts as 0. */
function bitsOf({ first, last, unitBits }: BitRange, value: Bytes): [number, number] {
  const size = (8 * value.length) / unitBits;
  const fitted = (index: number): number => Math.max(0, index < 0 ? size + index : index);
  return [unitBits * Math.min(fitted(first), size), unitBits * Math.min(fitted(last) + 1, size) - 1];
}

function maskOf(offset: number): number {
  return 0x80 >> (offset % 8);
}

/** Returns a mask for the byte at `index` that selects the bits from `firstBit` through `lastBit`. */
function maskWithin(index: number, firstBit: number, lastBit: number): number {
  const fromFirst = index === firstBit >> 3 ? 0xff >> (firstBit % 8) : 0xff;
  return index === lastBit >> 3 ? fromFirst & (0xff00 >> ((lastBit % 8) + 1)) : fromFirst;
}

/** BITOP AND | OR | XOR | NOT destination key [key ...]. Shorter strings count as padded with zeros. */
function combine(view: View, [operatorText, destination, ...keys]: Arguments): Reply {
  const name = operatorText.toUpperCase();
  const operator = OPERATORS[name];
  if (operator === undefined && name !== 'NOT') throw syntaxError();
  if (name === 'NOT' && keys.length > 1) {
    throw new ReplyError('ERR BITOP NOT must be called with a single source key.');
  }
  const [first, ...others] = keys.map((key) => view.getString(key) ?? '');
  const result = Buffer.alloc(others.reduce((length, each) => Math.max(length, each.length), first!.length));
  result.write(first!, 'latin1');
  if (name === 'NOT') result.forEach((byte, index) => (result[index] = ~byte));
  for (const other of others) {
    result.forEach((byte, index) => (result[index] = operator!(byte, other.charCodeAt(index) || 0)));
  }
  if (result.length === 0) view.delete(destination);
  else view.set(destination, { value: encodeString(result.toString('latin1')) });
  return result.length;
}
