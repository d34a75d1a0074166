import {
  type Generators,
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
};

export const COUNTER_COMMANDS: Generators = {
  ...WHOLE_VALUES,
  ...each('incr decr', key),
  ...each('incrby decrby', key, integer),
  incrbyfloat: all(({ floatKey }) => [floatKey], fraction),
};
