import {
  type Generators,
  type Part,
  all,
  anyKey,
  each,
  fraction,
  integer,
  key,
  keyOfSameKind,
  maybe,
  milliseconds,
  mostly,
  oneOf,
  seconds,
  some,
  unixMilliseconds,
  unixSeconds,
  value,
} from './parts.ts';

const lifetime = oneOf(
  all('EX', seconds),
  all('ex', seconds),
  all('PX', milliseconds),
  all('EXAT', unixSeconds),
  all('PXAT', unixMilliseconds),
);
const condition = oneOf('NX', 'xx', all('IFEQ', value));
const anyOptions = some(oneOf(lifetime, condition, oneOf('GET', 'KEEPTTL', 'PERSIST', 'what')));
const setOptions = oneOf(
  maybe(lifetime),
  all(maybe(condition), maybe('GET'), maybe(oneOf(lifetime, lifetime, 'KEEPTTL'))),
);
const offset = mostly(oneOf('0', '1', '3', '30'), oneOf('-1', '-2', '-30', '-40'), 'x');
const index = oneOf(offset, oneOf('-1', '-2', '-30', '-40'));

const bitField = all(
  mostly(oneOf('u1', 'i3', 'u8', 'u16', oneOf('i33', 'u63', 'i64')), 'u64', 'i0', 'x'),
  mostly(oneOf('0', '5', '#1', '#3', '61'), '-1', '#x', '4294967296'),
);
const readBits = all('GET', bitField);
/** Valkey's test for an overflow overflows itself if SET gets the lowest integer. */
const writeBits = oneOf(
  all('SET', bitField, mostly(oneOf('0', '1', '-1', '200', '-70000', '9223372036854775807'), 'x')),
  all('incrby', bitField, integer),
);
const overflow = all('OVERFLOW', mostly(oneOf('WRAP', 'SAT', 'fail'), 'what'));

/** Valkey hides its cached count in the value, and notices damage later. So other commands stay off these keys. */
const hyperLogLog: Part = ({ random, hyperLogLogKeys }) => [random.pick(hyperLogLogKeys)];
const visitors: Part = ({ random }) =>
  Array.from({ length: random.pick([0, 1, 3, 40]) }, () => `visitor ${random.below(100)}`);

const bit = mostly(oneOf('0', '1'), '2', 'x');
const bitOffset = mostly(oneOf('0', '6', '7', '8', '21', '300'), '-1', '#1', '4294967296');
const rangeIndex = mostly(oneOf('0', '1', '2', '9', '-1', '-2', '-11', '-99'), 'x');
const bitRange = maybe(
  all(rangeIndex, maybe(all(rangeIndex, maybe(mostly(oneOf('BIT', 'byte'), 'what', all('BIT', 'BIT')))))),
);

const WHOLE_VALUES: Generators = {
  ...each('get getdel strlen', key),
  ...each('setnx getset', key, value),
  ...each('mset msetnx', some(mostly(all(keyOfSameKind, value), keyOfSameKind))),
  set: all(key, value, mostly(setOptions, anyOptions)),
  setex: all(key, seconds, value),
  psetex: all(key, milliseconds, value),
  getex: all(key, mostly(maybe(oneOf(lifetime, 'PERSIST')), anyOptions)),
  mget: some(anyKey),
};

export const TEXT_COMMANDS: Generators = {
  ...WHOLE_VALUES,
  append: all(key, value),
  getrange: all(key, index, index),
  setrange: all(key, offset, value),
  // The first write never fails, because Valkey's WATCH misses the padding by a BITFIELD whose writes all fail.
  bitfield: all(key, oneOf(some(readBits), all(writeBits, some(oneOf(readBits, all(overflow, writeBits)))))),
  setbit: all(key, bitOffset, bit),
  getbit: all(key, bitOffset),
  bitcount: all(key, bitRange),
  bitpos: all(key, bit, bitRange),
  bitop: oneOf(
    all(mostly(oneOf('AND', 'or', 'XOR'), 'NAND'), key, keyOfSameKind, maybe(some(keyOfSameKind))),
    all('NOT', key, keyOfSameKind, mostly(all(), key)),
  ),
  bitfield_ro: all(key, some(mostly(readBits, writeBits, overflow))),
};

export const COUNTER_COMMANDS: Generators = {
  ...WHOLE_VALUES,
  ...each('incr decr', key),
  ...each('incrby decrby', key, integer),
  incrbyfloat: all(({ floatKey }) => [floatKey], fraction),
  ...each('pfcount pfmerge', hyperLogLog, maybe(some(mostly(hyperLogLog, anyKey)))),
  pfadd: all(hyperLogLog, visitors),
};
