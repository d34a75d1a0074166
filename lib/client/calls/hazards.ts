/**
 * Recognizes the unknown options and stray arguments that may cost data. If the caller meant them for Shiplog, a key
 * would never expire, a write would overwrite what it should spare, or a call would cover more keys than were meant.
 */
import { isOff } from '../../base/is-off.ts';
import { parsePosition } from '../../protocol/position.ts';

/**
 * A `scope` is the prefix of all keys of a client or an adapter. A `selection` names the keys of one call. Every
 * method that changes something has the hazard `condition`, which includes a dry run.
 */
export type Hazard = 'lifetime' | 'condition' | 'selection' | 'scope';

interface Vocabulary {
  /** Shiplog's own options of this kind. A name that is one typo away from them counts too. */
  readonly own: readonly string[];
  /** These are the names in other stores' clients, in lower case and without `_` or `-`. */
  readonly foreign: readonly RegExp[];
}

const VOCABULARIES: Readonly<Record<Hazard, Vocabulary>> = {
  lifetime: {
    own: ['ttl', 'expires', 'window'],
    foreign: [
      /^(default|keep|std|max|cache|session|key|item|lock)?(ttl|expir|lifetime|timetolive|maxage|window)/,
      /^(ex|px|exat|pxat|exp|life|lease|duration|seconds|until|validfor|validuntil)$/,
    ],
  },
  condition: {
    own: ['ifAbsent', 'ifPosition', 'max'],
    foreign: [
      /^(if|onlyif|unless|condition|precondition|expected|dryrun|isdryrun)|exist/,
      /^(nx|xx|cas|etag|position|version|revision|absent|overwrite|createonly|get|min|maximum|limit)$/,
    ],
  },
  selection: {
    own: ['prefix', 'key', 'from', 'before', 'after', 'limit', 'gt', 'gte', 'lt', 'lte'],
    foreign: [
      /prefix|^(start|end|begin)(s?with|at|after|before|key)?$/,
      /^(match|pattern|glob|regexp?|filter|where|range|namespace|base|folder|path|to|until|since|cursor|offset)$/,
    ],
  },
  scope: { own: ['prefix', 'base'], foreign: [/prefix|^namespace$/] },
};

/** These names have an exact counterpart, for a method that has the option with which the advice begins. */
const COUNTERPARTS: ReadonlyMap<string, string> = new Map([
  ['exat', 'expires with a time in ISO 8601'],
  ['pxat', 'expires with a time in ISO 8601'],
  ['keepttl', "ttl: 'keep'"],
  ['xx', "ifPosition with the position from the key's entry"],
  ['ifmatch', 'ifPosition'],
]);

/** No ordinary word is one typo away from these names, whereas `tax` is that close to `max`, and `form` to `from`. */
const UNMISTAKABLE: Readonly<Partial<Record<Hazard, readonly string[]>>> = {
  condition: ['ifAbsent', 'ifPosition'],
  selection: ['prefix', 'before'],
};

/** Shiplog itself uses these names elsewhere: in the operations of a batch, and in the HTTP API. */
const SYNONYMS: ReadonlyMap<string, string> = new Map([
  ['ifmatch', 'ifPosition'],
  ['dryrun', 'isDryRun'],
]);

/**
 * Returns what to write in place of an unknown option, or undefined if the option is none of the `hazards`.
 * @param known the names of the method's options.
 */
export function adviceFor(
  name: string,
  known: readonly string[],
  hazards: readonly Hazard[],
): string | undefined {
  const plain = plainNameOf(name);
  for (const hazard of hazards) {
    const { own, foreign } = VOCABULARIES[hazard];
    const meant = own.find((each) => isTypoOf(plain, each.toLowerCase()));
    if (meant === undefined && !foreign.some((pattern) => pattern.test(plain))) continue;
    const counterpart = COUNTERPARTS.get(plain) ?? meant ?? '';
    if (known.includes(counterpart.split(/[: ]/)[0]!)) return `use ${counterpart}`;
    const offered = own.filter((each) => known.includes(each));
    return offered.length > 0 ? `use ${offered.join(' or ')}` : `it takes no ${hazard} in its options`;
  }
  return undefined;
}

/** Returns the option of Shiplog for which an unknown name must stand, or undefined if it may mean something else. */
export function misspeltOptionOf(name: string, hazards: readonly Hazard[]): string | undefined {
  // A name like `_prefix` is a private field of the caller's object.
  if (!/^[a-z]/i.test(name)) return undefined;
  const plain = plainNameOf(name);
  const candidates = hazards.flatMap((hazard) => UNMISTAKABLE[hazard] ?? []);
  return SYNONYMS.get(plain) ?? candidates.find((each) => isTypoOf(plain, each.toLowerCase()));
}

/** Returns true if a value in the place of the options can only be meant as a condition or a selection. */
export function isMisplaced(value: unknown, hazards: readonly Hazard[]): boolean {
  if (hazards.includes('selection')) return selectsSomeKeys(value);
  return hazards.includes('condition') && typeof value === 'string' && parsePosition(value) !== undefined;
}

export function isDryRunName(name: string): boolean {
  return /^(?:is[_-]?)?dry[_-]?run$/i.test(name);
}

export function asksForDryRun(options: unknown): boolean {
  if (typeof options !== 'object' || options === null) return false;
  return Object.entries(options).some(
    ([name, value]) => isDryRunName(name) && Boolean(value) && !(typeof value === 'string' && isOff(value)),
  );
}

function selectsSomeKeys(value: unknown): boolean {
  // These two strings ask for all keys, which is what the call covers without them.
  if (typeof value === 'string') return value !== '' && value !== '*';
  return typeof value === 'function' || (typeof value === 'object' && !(value instanceof Date));
}

function plainNameOf(name: string): string {
  return name.toLowerCase().replaceAll(/[_-]/g, '');
}

/** Returns true if `name` is `word`, or has one letter more, less or wrong, or two letters swapped. */
function isTypoOf(name: string, word: string): boolean {
  if (word.length < 3) return name === word;
  let index = 0;
  while (index < word.length && name[index] === word[index]) index += 1;
  const [rest, due] = [name.slice(index), word.slice(index)];
  const swapped = due.slice(1, 2) + due.slice(0, 1) + due.slice(2);
  return rest.slice(1) === due.slice(1) || rest.slice(1) === due || rest === due.slice(1) || rest === swapped;
}
