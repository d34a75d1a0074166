/**
 * The value types of options. Each type accepts JSON values from the file as well as strings from flags and
 * environment variables, so that one schema validates all three. A type also describes what it expects, for
 * error messages.
 */
import * as v from 'valibot';
import { looksLikeKey } from '../archive/encryption/archive-keys.ts';
import { RESTORE_ORDER, type RestoreOrder } from '../archive/restore/restore-order.ts';
import { validated } from '../base/schema.ts';
import { formatArbiterUrl, parseArbiterUrl, withoutSecrets } from '../arbiter/arbiter-location.ts';
import { formatArchiveUrl, parseArchiveUrl } from '../archive/stores/archive-location.ts';
import { mayBeSecret } from '../base/secret-path.ts';
import { ACK_LEVEL_EXPECTED, type AckLevel, parseAckLevel } from '../protocol/ack-level.ts';
import { type ReadDefaultOption, parseReadLevel } from '../protocol/read-level.ts';
import { DURATION_UNITS } from '../base/duration.ts';
import { GIB, KIB, MIB } from '../base/limits.ts';
import { parseNodeUrl } from '../protocol/node-url.ts';

/** A parser returns this symbol for an invalid value. */
const REFUSED = Symbol('refused');

/** Parses a raw value from any source, and returns the value or a `Refusal`. */
export type OptionType<Value> = (raw: unknown) => Value | Refusal;

export class Refusal {
  readonly expected: string;
  readonly got: unknown;
  /** Where in the value the error is, such as `[1]` for the second item of a list. */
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

/** Accepts a number of bytes, such as `67108864` or `"64MiB"`. */
export function size(from: number, through: number): OptionType<number> {
  return optionType(`bytes, e.g. "64MiB", from ${formatSize(from)} to ${formatSize(through)}`, (raw) =>
    within(bytesIn(raw), from, through),
  );
}

/** Without a unit, a number means milliseconds. */
const OPTION_UNITS: ReadonlyMap<string, number> = new Map([['', 1], ...DURATION_UNITS]);

/** Accepts a duration, such as `5000` or `"5s"`, and returns milliseconds. */
export function duration(from: number, through: number): OptionType<number> {
  return optionType(
    `a duration, e.g. "500ms" or "10m", from ${formatDuration(from)} to ${formatDuration(through)}`,
    (raw) => within(withUnit(raw, OPTION_UNITS), from, through),
  );
}

export function restoreOrder(): OptionType<RestoreOrder> {
  const objectOrText = v.union([RESTORE_ORDER, v.pipe(v.string(), v.parseJson(), RESTORE_ORDER)]);
  return optionType(
    'the JSON object that `shiplog init restore` writes',
    (raw) => validated(objectOrText, raw) ?? REFUSED,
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

/** Accepts only the spelling that browsers send in an Origin header, because no other would ever match. */
export function webOrigin(): OptionType<string> {
  return optionType(
    'an origin such as "https://shop.example.com" or "http://localhost:3000": in lower case, and without ' +
      'a wildcard, a default port, a path or a final slash',
    (raw) =>
      typeof raw === 'string' && /^https?:\/\/[\w.:[\]-]+$/.test(raw) && URL.parse(raw)?.origin === raw
        ? raw
        : REFUSED,
  );
}

const URL_START = /^[\w+]+:\/\//;

/**
 * Patterns of paths that are refused as likely mistakes, such as an unexpanded `~`. A mistake in the data
 * directory's path is dangerous: the node would find no data there, and silently create a new cluster.
 */
const NO_PATHS: readonly (readonly [pattern: RegExp, expected: string])[] = [
  [/^~/, 'without ~, which only a shell replaces (./~ is a directory of that name)'],
  [/^\$[A-Za-z_{(]/, 'without a variable, which only a shell replaces'],
  [/^(["']).*\1$/, 'without quotes around it'],
  [URL_START, 'not a URL'],
  [/^\s|\s$/, 'without white space at its ends, such as the \\r of a file with Windows line ends'],
  [/[\0-\x1f\x7f]/, 'without control characters'],
  [/\uFFFD/, 'in UTF-8'],
];

export function beginsLikeUrl(text: string): boolean {
  return URL_START.test(text);
}

/** Accepts a path. `what` is "a file" or "a directory", for the error message. */
export function path(what: string): OptionType<string> {
  const expected = `the path of ${what}`;
  return (raw) => {
    if (typeof raw !== 'string' || raw === '') return new Refusal(expected, raw);
    const wrong = NO_PATHS.find(([pattern]) => pattern.test(raw));
    return wrong === undefined ? raw : new Refusal(`${expected} ${wrong[1]}`, raw);
  };
}

/** Accepts the path of a file with credentials. A refusal does not show what may be the file's content. */
export const credentialPath: OptionType<string> = (raw) => {
  const value = path('a file')(raw);
  const isHidden = value instanceof Refusal && (typeof raw !== 'string' || mayBeSecret(raw));
  return isHidden ? new Refusal(`${value.expected}, not its content`, '…') : value;
};

/** Refuses the key itself. A node starts without its key file, so it would archive nothing. */
export const archiveKeyPath: OptionType<string> = (raw) =>
  typeof raw === 'string' && looksLikeKey(raw)
    ? new Refusal('the path of a file with that key', '…')
    : credentialPath(raw);

/** Accepts an ack level, such as `local`, `all` or `1`. */
export function ackLevel(): OptionType<AckLevel> {
  return optionType(ACK_LEVEL_EXPECTED, (raw) =>
    typeof raw === 'string' || typeof raw === 'number' ? (parseAckLevel(String(raw)) ?? REFUSED) : REFUSED,
  );
}

/** Accepts `current`, `any`, or a bound such as `2s`. */
export function readDefault(): OptionType<ReadDefaultOption> {
  return optionType('current, any, or a duration like "2s"', (raw) =>
    typeof raw === 'string' && raw !== 'step' && parseReadLevel(raw) !== undefined ? raw : REFUSED,
  );
}

/** Accepts the URL of a node, and returns it without a trailing slash. */
export function nodeUrl(): OptionType<string> {
  return optionType('a URL like "http://10.0.0.5:4455"', (raw) =>
    typeof raw === 'string' ? (parseNodeUrl(raw) ?? REFUSED) : REFUSED,
  );
}

/** Accepts the URL of an arbiter, and returns it in its normal form. */
export function arbiterUrl(): OptionType<string> {
  return storeUrl(parseArbiterUrl, formatArbiterUrl);
}

/** Accepts the URL of an archive, and returns it in its normal form. */
export function archiveUrl(): OptionType<string> {
  return storeUrl(parseArchiveUrl, formatArchiveUrl);
}

/** Accepts a JSON array or a comma-separated string. */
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

/** Formats a size with the largest unit that divides it evenly, such as `64MiB`. */
export function formatSize(bytes: number): string {
  return withLargestUnit(bytes, SIZE_UNITS, 'B');
}

/** Formats a duration with the largest unit that divides it evenly, such as `10m`. */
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

function storeUrl<Location extends object>(
  parse: (url: string) => Location | string,
  format: (location: Location) => string,
): OptionType<string> {
  return (raw) => {
    const url = typeof raw === 'string' ? raw : (JSON.stringify(raw) ?? '');
    const location = parse(url);
    return typeof location === 'string' ? new Refusal(location, withoutSecrets(url)) : format(location);
  };
}

function withUnit(raw: unknown, units: ReadonlyMap<string, number>): unknown {
  if (typeof raw !== 'string') return raw;
  const match = /^(\d+(?:\.\d+)?) ?([A-Za-z]*)$/.exec(raw);
  const factor = match === null ? undefined : units.get(match[2]!);
  // In floating point, 1.1h would miss a whole number of milliseconds by a tiny amount.
  return factor === undefined ? REFUSED : Number((Number(match![1]) * factor).toFixed(6));
}

/** Rounds a size such as 1.2GiB to whole bytes. A fraction without such a unit stays, and is refused. */
function bytesIn(raw: unknown): unknown {
  const bytes = withUnit(raw, SIZE_UNITS);
  return typeof bytes === 'number' && String(raw).endsWith('iB') ? Math.round(bytes) : bytes;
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
