/**
 * The string in which Redis keeps the registers of a HyperLogLog.
 *
 *   "HYLL" | encoding (1 byte) | unused (3) | cached count (8, little-endian) | registers
 *
 * The top bit of the cached count marks it as stale.
 * Encoding 0 is dense: each register has 6 bits, which fill each byte from its lowest bit.
 * Encoding 1 is sparse: it lists runs of equal registers, and stores each length and value minus one.
 *
 *   00llllll            up to 64 zeros
 *   01llllll llllllll   up to 16,384 zeros
 *   1vvvvvll            up to 4 registers with a value of up to 32
 */
import { type Bytes, ReplyError } from '../resp/reply.ts';

export const REGISTER_COUNT = 16_384;

const MAGIC = 'HYLL';
const DENSE = '\0';
const SPARSE = '\x01';
const COUNT_OFFSET = 8;
const HEADER_BYTES = 16;
const STALE_BIT = 0x80;
const DENSE_BYTES = HEADER_BYTES + (6 * REGISTER_COUNT) / 8;
/** This is the default of Redis' `hll-sparse-max-bytes`. */
export const SPARSE_BYTES_MAX = 3_000;

const LONG_ZEROS_BIT = 0x40;
const VALUE_BIT = 0x80;
const SHORT_ZEROS_MAX = 64;
const VALUE_RUN_MAX = 4;
const SPARSE_VALUE_MAX = 32;

/** An encoded HyperLogLog whose registers are all zero. */
export const EMPTY_HYPERLOGLOG: Bytes = `${(MAGIC + SPARSE).padEnd(HEADER_BYTES, '\0')}\x7f\xff`;

/**
 * Validates a HyperLogLog's header. The other functions of this module assume a valid header.
 * @throws ReplyError.
 */
export function checkHeader(value: Bytes): void {
  const isSparse = value.startsWith(MAGIC + SPARSE) && value.length >= HEADER_BYTES;
  if (isSparse || (isDense(value) && value.length === DENSE_BYTES)) return;
  throw new ReplyError('WRONGTYPE Key is not a valid HyperLogLog string value.');
}

export function isDense(value: Bytes): boolean {
  return value.startsWith(MAGIC + DENSE);
}

/** Returns the cardinality that is cached in the header, or undefined if it is marked stale. */
export function cachedCountOf(value: Bytes): bigint | undefined {
  const count = Buffer.from(value.slice(COUNT_OFFSET, HEADER_BYTES), 'latin1').readBigInt64LE();
  return count < 0 ? undefined : count;
}

/** @throws ReplyError if the value is damaged. */
export function decodeRegisters(value: Bytes): Uint8Array {
  const body = Buffer.from(value.slice(HEADER_BYTES), 'latin1');
  return isDense(value) ? decodeDense(body) : decodeSparse(body);
}

/** Returns `before` with its registers replaced, and its cached count marked as stale. */
export function withRegisters(before: Bytes, registers: Uint8Array, mustBeDense: boolean): Bytes {
  const sparse = mustBeDense ? undefined : encodeSparse(registers);
  const header = Buffer.from(before.slice(0, HEADER_BYTES), 'latin1');
  header.write(sparse === undefined ? DENSE : SPARSE, MAGIC.length, 'latin1');
  header[HEADER_BYTES - 1]! |= STALE_BIT;
  return Buffer.concat([header, sparse ?? encodeDense(registers)]).toString('latin1');
}

/** Decodes the dense encoding, in which every three bytes hold four 6-bit registers. */
function decodeDense(body: Buffer): Uint8Array {
  const registers = new Uint8Array(REGISTER_COUNT);
  for (let group = 0; group < REGISTER_COUNT / 4; group += 1) {
    let bits = body.readUIntLE(3 * group, 3);
    for (let index = 4 * group; bits > 0; index += 1) {
      registers[index] = bits & 0x3f;
      bits >>= 6;
    }
  }
  return registers;
}

function encodeDense(registers: Uint8Array): Buffer {
  const body = Buffer.alloc(DENSE_BYTES - HEADER_BYTES);
  for (let group = 0; group < REGISTER_COUNT / 4; group += 1) {
    let bits = 0;
    for (let index = 4 * group + 3; index >= 4 * group; index -= 1) bits = (bits << 6) | registers[index]!;
    body.writeUIntLE(bits, 3 * group, 3);
  }
  return body;
}

function decodeSparse(body: Buffer): Uint8Array {
  const registers = new Uint8Array(REGISTER_COUNT);
  let index = 0;
  let offset = 0;
  while (offset < body.length && index < REGISTER_COUNT) {
    const code = body[offset]!;
    if (code >= VALUE_BIT) {
      const value = ((code - VALUE_BIT) >> 2) + 1;
      for (const end = index + (code & 3) + 1; index < end; index += 1) {
        registers[index] = value;
      }
    } else if (code >= LONG_ZEROS_BIT) {
      offset += 1;
      index += ((code - LONG_ZEROS_BIT) << 8) + (body[offset] ?? 0) + 1;
    } else index += code + 1;
    offset += 1;
  }
  if (index !== REGISTER_COUNT || offset !== body.length) {
    throw new ReplyError('INVALIDOBJ Corrupted HLL object detected');
  }
  return registers;
}

/** Returns undefined if the registers need the dense encoding. */
function encodeSparse(registers: Uint8Array): Buffer | undefined {
  const codes = [];
  for (let index = 0; index < REGISTER_COUNT;) {
    const value = registers[index]!;
    const lengthMax = Math.min(REGISTER_COUNT - index, value === 0 ? REGISTER_COUNT : VALUE_RUN_MAX);
    let length = 1;
    while (length < lengthMax && registers[index + length] === value) length += 1;
    if (value > 0) codes.push(VALUE_BIT | ((value - 1) << 2) | (length - 1));
    else if (length <= SHORT_ZEROS_MAX) codes.push(length - 1);
    else codes.push(LONG_ZEROS_BIT | ((length - 1) >> 8), (length - 1) & 0xff);
    if (value > SPARSE_VALUE_MAX || HEADER_BYTES + codes.length > SPARSE_BYTES_MAX) return undefined;
    index += length;
  }
  return Buffer.from(codes);
}
