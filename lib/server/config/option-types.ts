/**
 * What an option's value may look like. Each type takes what a JSON file says (numbers, booleans,
 * lists) as well as what flags and environment variables can say (text), so that one schema judges
 * all three. A type says in words what it expects, for the error message.
 */
import { ACK_LEVEL_EXPECTED, type AckLevel, parseAckLevel } from '../../protocol/ack-level.ts';
import { DURATION_UNITS } from '../../base/duration.ts';
import { GIB, KIB, MIB } from '../../base/limits.ts';
import { parseNodeUrl } from '../../protocol/node-url.ts';

/** What a parser returns for a value that it does not take. */
const REFUSED = Symbol('refused');

/** Makes a value of what a source says, or says why not. */
export type OptionType<Value> = (raw: unknown) => Value | Refusal;

export class Refusal {
  readonly expected: string;
  readonly got: unknown;
  /** Within the value: `[1]` for the second item of a list. */
  readonly place: string;

  constructor(expected: string, got: unknown, place = '') {
    this.expected = expected;
    this.got = got;
    this.place = place;
  }
}

export function integer(from: number, through: number): OptionType<number> {
  return optionType(`an integer from ${from} to ${through}`, (raw) =>
    within(typeof raw === 'string' && /^\d+$/.test(raw) ? Number(raw) : raw, from, through),
  );
}

const SIZE_UNITS: ReadonlyMap<string, number> = new Map([
  ['', 1],
  ['B', 1],
  ['KiB', KIB],
  ['MiB', MIB],
  ['GiB', GIB],
]);

/** A number of bytes: `67108864` or `"64MiB"`. */
export function size(from: number, through: number): OptionType<number> {
  return optionType(`bytes, e.g. "64MiB", from ${formatSize(from)} to ${formatSize(through)}`, (raw) =>
    within(withUnit(raw, SIZE_UNITS), from, through),
  );
}

/** Without a unit, a number means milliseconds. */
const OPTION_UNITS: ReadonlyMap<string, number> = new Map([['', 1], ...DURATION_UNITS]);

/** A number of milliseconds: `5000` or `"5s"`. */
export function duration(from: number, through: number): OptionType<number> {
  return optionType(
    `a duration, e.g. "500ms" or "10m", from ${formatDuration(from)} to ${formatDuration(through)}`,
    (raw) => within(withUnit(raw, OPTION_UNITS), from, through),
  );
}

export function flag(): OptionType<boolean> {
  return optionType('true or false', (raw) => {
    if (raw === true || raw === 'true' || raw === '1') return true;
    if (raw === false || raw === 'false' || raw === '0') return false;
    return REFUSED;
  });
}

export function oneOf<const Choice extends string>(...choices: readonly Choice[]): OptionType<Choice> {
  return optionType(
    `one of ${choices.join(', ')}`,
    (raw) => choices.find((choice) => choice === raw) ?? REFUSED,
  );
}

export function text(expected: string, pattern: RegExp): OptionType<string> {
  return optionType(expected, (raw) => (typeof raw === 'string' && pattern.test(raw) ? raw : REFUSED));
}

/**
 * What a path must not hold, since it would silently name another place: an empty data directory founds a
 * second cluster.
 */
const NO_PATHS: readonly (readonly [pattern: RegExp, expected: string])[] = [
  [/^~/, 'without ~, which only a shell replaces (./~ is a directory of that name)'],
  [/^\$[A-Za-z_{(]/, 'without a variable, which only a shell replaces'],
  [/^(["']).*\1$/, 'without quotes around it'],
  [/^\w+:\/\//, 'not a URL'],
  [/^\s|\s$/, 'without white space at its ends, such as the \\r of a file with Windows line ends'],
  [/[\0-\x1f\x7f]/, 'without control characters'],
  [/\uFFFD/, 'in UTF-8'],
];

/** @param what `a file` or `a directory` */
export function path(what: string): OptionType<string> {
  const expected = `the path of ${what}`;
  return (raw) => {
    if (typeof raw !== 'string' || raw === '') return new Refusal(expected, raw);
    const wrong = NO_PATHS.find(([pattern]) => pattern.test(raw));
    return wrong === undefined ? raw : new Refusal(`${expected} ${wrong[1]}`, raw);
  };
}

/** `local`, `all`, `1` … */
export function ackLevel(): OptionType<AckLevel> {
  return optionType(ACK_LEVEL_EXPECTED, (raw) =>
    typeof raw === 'string' || typeof raw === 'number' ? (parseAckLevel(String(raw)) ?? REFUSED) : REFUSED,
  );
}

/** The address of a node, without a trailing slash. */
export function nodeUrl(): OptionType<string> {
  return optionType('a URL like "http://10.0.0.5:4455"', (raw) =>
    typeof raw === 'string' ? (parseNodeUrl(raw) ?? REFUSED) : REFUSED,
  );
}

/** A JSON list, or text with commas between the items. */
export function listOf<Item>(item: OptionType<Item>): OptionType<readonly Item[]> {
  return (raw) => {
    const items: unknown = typeof raw === 'string' ? raw.split(',').filter((part) => part !== '') : raw;
    if (!Array.isArray(items)) return new Refusal('a list', raw);
    const values: Item[] = [];
    for (const [index, each] of items.entries()) {
      const value = item(each);
      if (value instanceof Refusal) return new Refusal(value.expected, value.got, `[${index}]${value.place}`);
      values.push(value);
    }
    return values;
  };
}

/** The largest unit that divides the size without a rest, e.g. `64MiB`. */
export function formatSize(bytes: number): string {
  return withLargestUnit(bytes, SIZE_UNITS, 'B');
}

/** The largest unit that divides the duration without a rest, e.g. `10m`. */
export function formatDuration(ms: number): string {
  return withLargestUnit(ms, DURATION_UNITS, 'ms');
}

function optionType<Value>(
  expected: string,
  parse: (raw: unknown) => Value | typeof REFUSED,
): OptionType<Value> {
  return (raw) => {
    const value = parse(raw);
    return value === REFUSED ? new Refusal(expected, raw) : value;
  };
}

function withUnit(raw: unknown, units: ReadonlyMap<string, number>): unknown {
  if (typeof raw !== 'string') return raw;
  const match = /^(\d+(?:\.\d+)?) ?([A-Za-z]*)$/.exec(raw);
  const factor = match === null ? undefined : units.get(match[2]!);
  return factor === undefined ? REFUSED : Number(match![1]) * factor;
}

function within(value: unknown, from: number, through: number): number | typeof REFUSED {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= from && value <= through
    ? value
    : REFUSED;
}

function withLargestUnit(value: number, units: ReadonlyMap<string, number>, smallest: string): string {
  const [name, factor] = [...units].findLast(([, factor]) => value % factor === 0)!;
  return value === 0 || factor === 1 ? `${value}${smallest}` : `${value / factor}${name}`;
}
