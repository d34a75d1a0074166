/** Parses the option `evict`: a list of bounds such as `cache/=2GiB` or `redis/1/=512MiB,all,spare=30s`. */
import { KIB } from '../base/limits.ts';
import type { EvictionBound } from '../protocol/eviction-bound.ts';
import { LOCK_PREFIX } from '../protocol/lock-prefix.ts';
import { type OptionType, Refusal, duration, listOf, size } from './option-types.ts';
import { PREFIX_EXPECTED, decodePrefix } from './token-terms.ts';

const FORM = /^(?<prefix>[^,]*)=(?<size>[^=,]*)(?<suffixes>(?:,all|,async|,spare=[^,]*)*)$/s;
/**
 * Commas separate the bounds in a flag or a variable, except those of a suffix. A misused suffix such as
 * `,spare=1GiB` stays with its bound, so that it is refused and does not become a bound on the prefix `spare`.
 */
const SEPARATOR = /,(?!(?:all|async|spare)(?:[,=]|$))/i;
/**
 * Matches a size or a suffix that another character than a comma separates from what follows. A suffix with such a
 * separator has been split from its bound, so it stands at the start of the text.
 */
const WRONG_SEPARATOR =
  /(?:=[\d.]+ ?(?:[KMGT]i?B?|B)(?:,\w+(?:=[\w.]+)?)*|^(?:all|async|spare(?:=[\w.]+)?))([;|+&])/i;
const SPARED_TTL_MS_MAX = 365 * 86_400_000;
/** These characters seldom mean what their author wants, so a prefix has to have them percent-encoded. */
const SUSPECT = /[\s\p{C},*"']/u;

/** Accepts a JSON array or a comma-separated string, and returns the text of each bound. */
export function evictionBounds(): OptionType<readonly string[]> {
  return (raw) => {
    const items = typeof raw === 'string' ? splitBounds(raw) : raw;
    const bounds = listOf(parseBound)(items);
    if (bounds instanceof Refusal) return bounds;
    const texts = items as readonly string[];
    for (const [index, { prefix }] of bounds.entries()) {
      const outer = bounds.findIndex((other, at) => at !== index && prefix.startsWith(other.prefix));
      if (outer === -1) continue;
      return new Refusal(
        `a prefix that does not lie within that of ${texts[outer]}`,
        texts[index],
        `[${index}]`,
      );
    }
    return texts;
  };
}

/**
 * Adds the value of a repeated flag, without validating it. A value that begins with `PREFIX=SIZE` starts a new
 * bound even if its prefix is `spare`. Any other value may be a suffix of the previous bound.
 */
export function appendBounds(text: string, earlier: readonly string[] = []): readonly string[] {
  if (/^[^,]*=[^,]*B(?:,|$)/.test(text)) return [...earlier, ...splitBounds(text)];
  return [...earlier.slice(0, -1), ...splitBounds([...earlier.slice(-1), text].join(','))];
}

/** The texts must have passed `evictionBounds`. */
export function boundsIn(texts: readonly string[]): readonly EvictionBound[] {
  return texts.map((text) => parseBound(text) as EvictionBound);
}

function splitBounds(list: string): readonly string[] {
  return list.split(SEPARATOR).filter((part) => part !== '');
}

function parseBound(raw: unknown): EvictionBound | Refusal {
  const separator = typeof raw === 'string' ? WRONG_SEPARATOR.exec(raw)?.[1] : undefined;
  if (separator !== undefined) {
    return new Refusal(`a comma before each suffix and between bounds, not "${separator}"`, raw);
  }
  const parts = typeof raw === 'string' ? FORM.exec(raw)?.groups : undefined;
  if (parts === undefined) {
    return new Refusal(
      'PREFIX=SIZE, such as cache/=2GiB, and then any of ,all ,async and ,spare=TIME; a comma in a prefix is %2C',
      raw,
    );
  }
  const prefix = SUSPECT.test(parts['prefix']!) ? undefined : decodePrefix(parts['prefix']!);
  if (prefix === undefined) {
    const escapes = 'with spaces, commas, quotes, * and % percent-encoded; * is no wildcard';
    return new Refusal(`a prefix of ${PREFIX_EXPECTED}, ${escapes}`, raw);
  }
  if (prefix.startsWith(LOCK_PREFIX)) {
    return new Refusal(`a prefix outside ${LOCK_PREFIX}, because locks are never evicted`, raw);
  }
  // A forgotten unit would empty the cache.
  const boundBytes = size(KIB, Number.MAX_SAFE_INTEGER)(parts['size']);
  if (boundBytes instanceof Refusal || !parts['size']!.endsWith('B')) {
    return new Refusal('a size of at least 1KiB, with its unit: KiB, MiB or GiB', raw);
  }
  const suffixes = parts['suffixes']!.split(',').slice(1);
  const bound: EvictionBound = {
    prefix,
    boundBytes,
    evictsAll: suffixes.includes('all'),
    ...(suffixes.includes('async') && { isAsync: true }),
  };
  const [spare, ...repeats] = suffixes.filter((suffix) => suffix.startsWith('spare='));
  if (spare === undefined) return bound;
  if (spare.endsWith('B')) {
    return new Refusal('a time after spare=, not a size: spare=30s keeps keys that expire within 30 s', raw);
  }
  // A number without a unit would count milliseconds, and let locks be evicted.
  const sparedTtlMs = duration(0, SPARED_TTL_MS_MAX)(spare.slice('spare='.length));
  if (sparedTtlMs instanceof Refusal || /\d$/.test(spare) || repeats.length > 0) {
    return new Refusal('one spared time, with its unit, such as spare=30s', raw);
  }
  return { ...bound, sparedTtlMs };
}
