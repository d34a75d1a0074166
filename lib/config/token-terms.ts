/** Formats and parses the words between a token's scope and its secret: `name=shop prefix=shop/ quota=1GiB`. */
import { type AccessToken, LIMITABLE_SCOPES, type Scope } from '../protocol/access-token.ts';
import { LIMITS } from '../base/limits.ts';
import { Refusal, formatSize, size } from './option-types.ts';

export type TokenTerms = Pick<AccessToken, 'name' | 'prefixes' | 'quotaBytes'>;

export const NAME_EXPECTED = '1 to 64 letters, digits or -._@';
export const PREFIX_EXPECTED = `1 to ${LIMITS.keyBytesMax} bytes`;
export const QUOTA_EXPECTED = 'a size above 0 in B, KiB, MiB or GiB, such as 10GiB';

/** A prefix has these characters percent-encoded. Clients take a # for the start of a comment. */
const ESCAPED = /[\s\p{C}%#]/gu;

/** These forms are valid, but seldom mean what their author wants. */
const LIKELY_MISTAKES = [
  [
    /^prefix=.*\*/,
    'has a * in a prefix, where it is no wildcard: remove it, or write %2A if the keys have it',
  ],
  [
    /^prefix=["'`‘“„]/,
    'has a prefix that covers only keys which begin with a quotation mark: remove the quotes',
  ],
  [
    /^prefix=.*[,;]/,
    'has a comma or semicolon in a prefix, where it separates nothing: give each prefix on its own, ' +
      'or write %2C or %3B if the keys have it',
  ],
  [
    /^prefix=.*(?:\/[|+&]|[|+&](?:name|prefix|quota)=)/,
    'has a |, + or & in a prefix, where it separates nothing: give each prefix and the quota on its own, ' +
      'or write %7C, %2B or %26 if the keys have it',
  ],
  [/^quota=[\d.]+$/, 'has a quota without a unit, which means bytes: add B, KiB, MiB or GiB'],
] as const;

export function isTokenName(text: string): boolean {
  return /^[\w.@-]{1,64}$/.test(text);
}

/** An empty prefix is refused: it would cover all keys, and probably comes from an unset variable. */
export function isPrefix(text: string): boolean {
  return text !== '' && Buffer.byteLength(text) <= LIMITS.keyBytesMax;
}

/** Returns the bytes of a quota such as `10GiB`, or undefined if the text is not one. */
export function parseQuota(text: string): number | undefined {
  const bytes = size(1, Number.MAX_SAFE_INTEGER)(text);
  return bytes instanceof Refusal ? undefined : bytes;
}

/** A quota needs prefixes to measure, and a name for status and metrics. */
export function mayHaveQuota(scope: Scope, { name, prefixes }: TokenTerms): boolean {
  return scope === 'client-write' && name !== undefined && prefixes !== undefined;
}

export function formatTerms({ name, prefixes = [], quotaBytes }: TokenTerms): readonly string[] {
  return [
    ...(name === undefined ? [] : [`name=${name}`]),
    ...prefixes.map((prefix) => `prefix=${prefix.replaceAll(ESCAPED, (each) => encodeURIComponent(each))}`),
    ...(quotaBytes === undefined ? [] : [`quota=${formatSize(quotaBytes)}`]),
  ];
}

/** @param fail throws an error that says what is wrong with the line. */
export function parseTerms(
  scope: Scope,
  words: readonly string[],
  fail: (fault: string) => never,
): TokenTerms {
  const valuesOf = (start: string): readonly string[] =>
    words.filter((word) => word.startsWith(start)).map((word) => word.slice(start.length));
  const names = valuesOf('name=');
  const prefixes = valuesOf('prefix=').map(
    (text) =>
      decodePrefix(text) ??
      fail(`has an invalid prefix, expected ${PREFIX_EXPECTED}, with %20 for a space and %25 for %`),
  );
  const quotas = valuesOf('quota=');
  if (names.length + prefixes.length + quotas.length < words.length) {
    fail('has an unknown word, expected only name=NAME, prefix=PREFIX and quota=SIZE before the token');
  }
  if (names.length > 1) fail('has several names, expected at most one');
  if (!names.every(isTokenName)) fail(`has an invalid name, expected ${NAME_EXPECTED}`);
  if (prefixes.length > 0 && !LIMITABLE_SCOPES.includes(scope)) {
    fail(`has a prefix, which only ${LIMITABLE_SCOPES.join(' and ')} may have`);
  }
  const [name] = names;
  const terms = { ...(name !== undefined && { name }), ...(prefixes.length > 0 && { prefixes }) };
  if (quotas.length === 0) return terms;
  if (quotas.length > 1) fail('has several quotas, expected at most one');
  if (!mayHaveQuota(scope, terms)) fail('has a quota, which needs client-write, a name and a prefix');
  const quotaBytes = parseQuota(quotas[0]!) ?? fail(`has an invalid quota, expected ${QUOTA_EXPECTED}`);
  return { ...terms, quotaBytes };
}

/** Describes the likely mistakes in the words of one token, without quoting them. */
export function likelyMistakesIn(words: readonly string[]): readonly string[] {
  return LIKELY_MISTAKES.filter(([form]) => words.some((word) => form.test(word))).map(([, text]) => text);
}

/** Returns undefined if the text is not a percent-encoded prefix. */
export function decodePrefix(text: string): string | undefined {
  try {
    const prefix = decodeURIComponent(text);
    return isPrefix(prefix) ? prefix : undefined;
  } catch {
    return undefined;
  }
}
