/** No id comes from the clock, and XREAD gets no `+`, which misses Valkey's last entry after an XDEL. */
import {
  type Generators,
  type Part,
  all,
  key,
  keyOfSameKind,
  maybe,
  mostly,
  oneOf,
  some,
  value,
} from './parts.ts';

/** Draws the id of a filler, or of an entry that the round has added. */
function oldId(prefix: string): Part {
  return ({ random }) => {
    const ms = random.pick([random.below(22), random.below(202), 1_000 + random.below(20)]);
    return [`${prefix}${ms}${random.pick(['', '-0', '-1', '-1'])}`];
  };
}

const oddId = oneOf(
  'x',
  '-',
  '0-0',
  '1-',
  '18446744073709551615-18446744073709551615',
  '18446744073709551616',
);
export const id = mostly(oldId(''), oddId);
const newId: Part = (scene) => [`${scene.nextStreamMs()}${scene.random.pick(['', '-1', '-*'])}`];
export const start = oneOf('-', id, oldId('('));
export const end = oneOf('+', id, oldId('('));
const size = mostly(oneOf('0', '1', '3', '18', '150'), '-1', 'x');
const count = maybe(all('COUNT', size));
const exactTrim = oneOf(all('MAXLEN', maybe('='), size), all('minid', maybe('='), id));
/** The servers differ in how much an approximate trim removes, so these remove nothing. */
const approximateTrim = all(
  oneOf(all('MAXLEN', '~', '9999'), all('MINID', '~', '0')),
  maybe(all('LIMIT', size)),
);
const trim = mostly(
  oneOf(exactTrim, exactTrim, approximateTrim),
  all(exactTrim, 'LIMIT', size),
  some(exactTrim),
);
const fields = some(mostly(all(oneOf('f', '\xff'), oneOf(value, value, 'large'.repeat(1_000))), 'f'));
const after = oneOf(id, id, '0', '$');

export const STREAM_COMMANDS: Generators = {
  xadd: all(key, maybe(all(maybe('NOMKSTREAM'), maybe(trim))), mostly(newId, id), fields),
  xtrim: all(key, trim),
  xdel: all(key, some(id)),
  xlen: key,
  xrange: all(key, start, end, count),
  xrevrange: all(key, end, start, count),
  xread: all(
    count,
    maybe(all('BLOCK', mostly('2', '-1', 'x'))),
    'STREAMS',
    mostly(oneOf(all(key, after), all(key, keyOfSameKind, after, after)), all(key, after, after)),
  ),
};
