/** Reads and writes integers of any width inside a string. Bit 0 is the highest bit of the first byte. */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { View } from '../view/view.ts';
import { type Arguments, type DataCommands, READ, WRITE, parseInteger, syntaxError } from './command.ts';
import { StringDraft } from './string-draft.ts';

interface Field {
  readonly isSigned: boolean;
  readonly widthBits: number;
  readonly offsetBits: number;
}

interface Change {
  readonly name: 'SET' | 'INCRBY';
  readonly field: Field;
  readonly operand: bigint;
  readonly overflow: Overflow;
}

type Operation = Change | { readonly name: 'GET'; readonly field: Field };
type Overflow = (typeof OVERFLOWS)[number];

const OVERFLOWS = ['WRAP', 'SAT', 'FAIL'] as const;
/** Redis' highest bit offset. Shiplog can't store a string that long, but a read there returns 0. */
const OFFSET_BITS_MAX = 2 ** 32 - 1;
const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';

export const BIT_FIELD_COMMANDS: DataCommands = {
  bitfield: { arity: -2, flags: WRITE, run: runOperations },
  bitfield_ro: { arity: -2, flags: READ, readsOneValue: true, run: runOperations },
};

/**
 * Runs BITFIELD. SET and INCRBY pad the string with zeros to the end of their field, even if they then
 * overflow.
 */
function runOperations(view: View, [key, ...args]: Arguments, commandName: string): Reply {
  const operations = parseOperations(args);
  const changes = operations.filter(({ name }) => name !== 'GET');
  if (changes.length > 0 && commandName === 'bitfield_ro') {
    throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand');
  }
  const value = view.draft(key, StringDraft);
  const length = changes.reduce((longest, { field }) => Math.max(longest, spanOf(field).end), value.length);
  let hasChanged = length > value.length;
  if (hasChanged) value.write(length, '');
  const replies = operations.map((operation) => {
    const { start, end } = spanOf(operation.field);
    const before = value.slice(start, end);
    const bytes = Buffer.from(before, 'latin1');
    if (operation.name === 'GET') return read(bytes, operation.field);
    const reply = apply(bytes, operation);
    const after = bytes.toString('latin1');
    if (after !== before) value.write(start, after);
    hasChanged ||= after !== before;
    return reply;
  });
  if (hasChanged) view.saveDraft(key, value);
  return replies;
}

/** [GET type offset | SET type offset value | INCRBY type offset amount | OVERFLOW WRAP|SAT|FAIL] ... */
function parseOperations(args: Argv): Operation[] {
  const operations: Operation[] = [];
  let overflow: Overflow = 'WRAP';
  for (let index = 0; index < args.length;) {
    const name = args[index]!.toUpperCase();
    const [first, second, third] = args.slice(index + 1, index + 4);
    if (name === 'OVERFLOW' && first !== undefined) {
      overflow = parseOverflow(first);
      index += 2;
    } else if (name === 'GET' && second !== undefined) {
      operations.push({ name, field: parseField(first!, second) });
      index += 3;
    } else if ((name === 'SET' || name === 'INCRBY') && third !== undefined) {
      operations.push({ name, field: parseField(first!, second!), operand: parseInteger(third), overflow });
      index += 4;
    } else throw syntaxError();
  }
  return operations;
}

function parseOverflow(text: Bytes): Overflow {
  const overflow = OVERFLOWS.find((name) => name === text.toUpperCase());
  if (overflow === undefined) throw new ReplyError('ERR Invalid OVERFLOW type specified');
  return overflow;
}

/** Parses a type such as `u8`, and an offset in bits. The offset `#N` means N times the width of the type. */
function parseField(type: Bytes, offset: Bytes): Field {
  const isSigned = type.startsWith('i');
  const widthBits = Number(type.slice(1));
  if (!/^[iu][1-9]\d?$/.test(type) || widthBits > (isSigned ? 64 : 63)) {
    throw new ReplyError(
      'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
    );
  }
  const offsetBits = offset.startsWith('#')
    ? parseBitOffset(offset.slice(1), widthBits)
    : parseBitOffset(offset);
  return { isSigned, widthBits, offsetBits };
}

export function parseBitOffset(text: Bytes, unitBits = 1): number {
  const offsetBits = unitBits * Number(parseInteger(text, BAD_OFFSET));
  if (offsetBits < 0 || offsetBits > OFFSET_BITS_MAX) throw new ReplyError(BAD_OFFSET);
  return offsetBits;
}

/** Applies BITFIELD's SET or INCRBY. SET returns the field's old value, and INCRBY its new value. */
function apply(bytes: Buffer, { name, field, operand, overflow }: Change): Reply {
  const before = read(bytes, field);
  // Redis interprets a negative value for an unsigned field as a very large unsigned number.
  const given = field.isSigned ? operand : BigInt.asUintN(64, operand);
  const after = fitted(name === 'SET' ? given : before + operand, field, overflow);
  if (after === undefined) return null;
  write(bytes, field, after);
  return name === 'SET' ? before : after;
}

/**
 * Applies the OVERFLOW mode to a number. Returns undefined if it does not fit the field and the mode is FAIL.
 */
function fitted(number: bigint, field: Field, overflow: Overflow): bigint | undefined {
  const wrapped = wrap(number, field);
  if (wrapped === number || overflow === 'WRAP') return wrapped;
  if (overflow === 'FAIL') return undefined;
  const lowest = field.isSigned ? -(1n << BigInt(field.widthBits - 1)) : 0n;
  return number < 0 ? lowest : wrap(lowest - 1n, field);
}

function wrap(number: bigint, { isSigned, widthBits }: Field): bigint {
  return isSigned ? BigInt.asIntN(widthBits, number) : BigInt.asUintN(widthBits, number);
}

/** Reads a field from the bytes of its `spanOf`. Bytes past the end of the string count as zeros. */
function read(bytes: Buffer, field: Field): bigint {
  const { start, end, spareBits } = spanOf(field);
  let number = 0n;
  for (let index = 0; index < end - start; index += 1) number = (number << 8n) | BigInt(bytes[index] ?? 0);
  return wrap(number >> spareBits, field);
}

function write(bytes: Buffer, field: Field, number: bigint): void {
  const { spareBits } = spanOf(field);
  let flippedBits = BigInt.asUintN(field.widthBits, read(bytes, field) ^ number) << spareBits;
  for (let index = bytes.length - 1; index >= 0; index -= 1) {
    bytes[index]! ^= Number(flippedBits & 0xffn);
    flippedBits >>= 8n;
  }
}

/**
 * Returns the byte range that contains a field (`end` is exclusive), and the number of bits after the field
 * in its last byte.
 */
function spanOf({ offsetBits, widthBits }: Field): { start: number; end: number; spareBits: bigint } {
  const end = Math.ceil((offsetBits + widthBits) / 8);
  return { start: Math.floor(offsetBits / 8), end, spareBits: BigInt(8 * end - offsetBits - widthBits) };
}
