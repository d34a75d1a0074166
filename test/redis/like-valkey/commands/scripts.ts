/** Scripts that try Lua itself. `../calls.ts` has the scripts that carry other commands. */
import { hash } from 'node:crypto';
import {
  type Generators,
  type Part,
  all,
  anyKey,
  each,
  key,
  maybe,
  mostly,
  oneOf,
  some,
  value,
  wordsOf,
} from './parts.ts';

/** A double holds each of these exactly, and no cast of one depends on the processor. */
const largeNumber: Part = ({ random }) => {
  const sign = random.pick([1, -1]);
  const magnitude = random.below(2 ** random.pick([8, 31, 33, 53]));
  return [String((sign * magnitude) / (magnitude < 2 ** 31 ? random.pick([1, 8]) : 1))];
};
const conversionPieces = [
  maybe(some(oneOf('-', '+', ' ', '#', '0'))),
  oneOf('', '5', '24'),
  oneOf('', '.0', '.18'),
  oneOf('d', 'i', 'u', 'o', 'x', 'X', 'e', 'f', 's'),
];
const conversion: Part = (scene, subject) => [
  wordsOf(all('%', ...conversionPieces), scene, subject).join(''),
];

const ON_NUMBERS = [
  'return ARGV[2]:format(math.abs(ARGV[1])), 2',
  "return {ARGV[1] + 0, tostring(ARGV[1] + 0), ('%d'):format(ARGV[1]), tostring(tonumber(ARGV[1], 16))}",
  "return redis.call('set', ARGV[3], ARGV[1] + 0), 'second'",
  "return struct.unpack('>i8', struct.pack('>i8', ARGV[1]))",
  'return {cmsgpack.pack(ARGV[1] + 0), cjson.encode(ARGV[1] + 0), bit.tobit(ARGV[1])}',
  'math.randomseed(ARGV[1]) return math.random(1e9), math.random()',
  "return ARGV[1]:gsub('1', 'one')",
];

/** Each gateway has a script cache of its own, so the test loads these into all. */
export const LOADED_SCRIPTS = [
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
  "return redis.call('get', redis.call('get', KEYS[1]) or ARGV[2])",
  "return {10 / 2, 3.7, true, false, tostring(10 / 2), {ok = 'fine'}, nil, 1}",
  "redis.call('set', KEYS[1], 10 / 4) return redis.error_reply('MY fault')",
  "return cjson.encode({#KEYS, redis.sha1hex(ARGV[1] or '')})",
  "redis.call('set', ARGV[2], 'kept') error('thrown')",
  'return missing',
];

const source = mostly(oneOf(...LOADED_SCRIPTS), 'return (');
const sha = oneOf(...LOADED_SCRIPTS.map((script) => hash('sha1', script)), '0'.repeat(40));
const keysAndArguments = all(mostly('1', '0', '3', '4', '-1', 'x'), key, oneOf(value, anyKey), anyKey);
const onNumbers = all(oneOf(...ON_NUMBERS), '0', largeNumber, conversion, key);

export const SCRIPT_COMMANDS: Generators = {
  ...each('eval eval_ro', oneOf(onNumbers, all(source, keysAndArguments))),
  ...each('evalsha evalsha_ro', sha, keysAndArguments),
  script: oneOf(all('LOAD', oneOf(...LOADED_SCRIPTS)), all('EXISTS', sha, sha)),
};
