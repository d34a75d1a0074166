import {
  type Generators,
  all,
  anyKey,
  each,
  key,
  keyOfSameKind,
  maybe,
  milliseconds,
  mostly,
  nothing,
  oneOf,
  seconds,
  some,
  unixMilliseconds,
  unixSeconds,
} from './parts.ts';

const condition = oneOf('NX', 'xx', 'GT', 'LT');
const conditions = mostly(oneOf(nothing, nothing, condition), some(oneOf(condition, condition, 'what')));
const pattern = oneOf('*', '*', 'a:*', oneOf('[^a]*', '[a-a]*', 'l*g?:*', '\\b*', '\xff?*', '~*', '?', ''));
const type = oneOf('string', 'hash', 'set', 'ZSET', 'list', 'stream');

/** These commands suit a key of any kind. */
export const KEY_COMMANDS: Generators = {
  ...each('del unlink exists touch', some(anyKey)),
  ...each('type persist ttl pttl expiretime pexpiretime', key),
  ...each('rename renamenx', key, mostly(keyOfSameKind, some(anyKey))),
  copy: all(key, keyOfSameKind, mostly(maybe('REPLACE'), some(oneOf('replace', 'what')))),
  expire: all(key, seconds, conditions),
  pexpire: all(key, milliseconds, conditions),
  expireat: all(key, unixSeconds, conditions),
  pexpireat: all(key, unixMilliseconds, conditions),
  keys: pattern,
  // With this count, Valkey too returns all keys in one call.
  scan: all('0', 'COUNT', '1000', maybe(all('MATCH', pattern)), maybe(all('TYPE', type))),
};
