import {
  type Generators,
  type Part,
  all,
  countedKeys,
  each,
  key,
  keyOfSameKind,
  maybe,
  mostly,
  oneOf,
  some,
  timeout,
} from './parts.ts';

/** A few of these elements fill a page of the default size. */
const large = 'large'.repeat(1_000);
const element = oneOf('m', 'm', 'n', 'filler3', oneOf('', '\xc3\xa4"\\\n', '\xff\0', large));
const anyIndex: Part = ({ random }) => [String(random.below(400) - 200)];
const validIndex = oneOf('0', '1', '-1', '-2', oneOf('9', '-9'), anyIndex);
const index = mostly(validIndex, 'x', '-9223372036854775808');
const count = mostly(oneOf('0', '1', '2', '7', '70'), '-1', 'x');
const end = mostly(oneOf('LEFT', 'right'), 'up');
const manyPop = all(countedKeys, end, maybe(mostly(all('COUNT', count), 'COUNT')));
const searchOption = mostly(oneOf(all('RANK', index), all('count', count), all('MAXLEN', count)), 'RANK');

export const LIST_COMMANDS: Generators = {
  ...each('lpush rpush lpushx rpushx', key, some(element)),
  ...each('lpop rpop', key, mostly(maybe(count), some(count))),
  ...each('blpop brpop', some(keyOfSameKind), timeout),
  ...each('lrange ltrim', key, oneOf(all(index, index), all(oneOf('0', '3'), oneOf('-1', '-4')))),
  lrem: all(key, index, element),
  // Valkey's LSET cuts an index to 32 bits, so a huge one may name an element.
  lset: all(key, mostly(validIndex, 'x'), element),
  lmpop: manyPop,
  blmpop: all(timeout, manyPop),
  llen: key,
  lindex: all(key, index),
  linsert: all(key, mostly(oneOf('BEFORE', 'after'), 'beside'), element, element),
  lpos: all(key, element, maybe(some(searchOption))),
  lmove: all(key, keyOfSameKind, end, end),
  blmove: all(key, keyOfSameKind, end, end, timeout),
  rpoplpush: all(key, keyOfSameKind),
  brpoplpush: all(key, keyOfSameKind, timeout),
};
