/**
 * Parses the file of access tokens. Each token is one line: a scope (what the token allows), optionally a
 * name, prefixes and a quota, and the secret.
 *
 *   # for the backup
 *   client-read 6LqX…
 *   client-write name=shop prefix=shop/ prefix=shared/ pW0c…
 *
 * The secret is the last word, where clients look for it.
 *
 * A scope may have several valid tokens at once, so that tokens can be rotated. Error messages name a line
 * but never quote it.
 */
import { isDeepStrictEqual } from 'node:util';
import { type AccessToken, SCOPES, type Scope, isScope } from '../protocol/access-token.ts';
import { ShiplogError } from '../base/errors.ts';
import { contentLines, wordsOf } from '../base/typed-text.ts';
import type { Disk } from '../env/disk/disk.ts';
import type { Random } from '../env/random.ts';
import { readConfigFile } from './config-file.ts';
import { type TokenTerms, formatTerms, likelyMistakesIn, parseTerms } from './token-terms.ts';

/** A secret must be valid in a Bearer header (RFC 6750), and too long to guess. */
const SECRET = /^(?=.{32,256}$)[\w.~+/-]+=*$/;
const NEW_SECRET_BYTES = 32;

export function newToken(scope: Scope, random: Random, terms: TokenTerms = {}): AccessToken {
  return { scope, ...terms, secret: random.bytes(NEW_SECRET_BYTES).toString('base64url') };
}

export function formatToken(token: AccessToken): string {
  return [token.scope, ...formatTerms(token), token.secret].join(' ');
}

/**
 * Reads a token file.
 * @throws ShiplogError `bad-config` if the file is invalid or has no token. An empty file must not disable
 * access control.
 */
export async function readTokens(disk: Disk, file: string): Promise<readonly AccessToken[]> {
  return parseTokens(file, await readConfigFile(disk, file));
}

/**
 * Parses the text of a token file.
 * @throws ShiplogError `bad-config` if it is invalid or has no token.
 */
export function parseTokens(file: string, text: string): readonly AccessToken[] {
  const earlier = new Map<string, AccessToken>();
  const tokens = linesOf(text).map(({ number, words }) => {
    const fail = (fault: string): never => {
      throw new ShiplogError('bad-config', `${file}: line ${number} ${fault}`);
    };
    const token = tokenOf(words, fail);
    // If one line of a secret had prefixes and another had none, the limit would silently have no effect.
    if (!isDeepStrictEqual(formatTerms(earlier.get(token.secret) ?? token), formatTerms(token))) {
      fail('repeats a token with another name, quota or prefix, expected the same or another token');
    }
    earlier.set(token.secret, token);
    return token;
  });
  if (tokens.length === 0) {
    throw new ShiplogError('bad-config', `${file} has no token; \`shiplog token new\` makes some`);
  }
  return tokens;
}

/**
 * Returns the token that a client should send: the file's admin token, or else its first token. The file may
 * also consist of just one secret, without a scope.
 * @throws ShiplogError `bad-config` if the file is invalid or has no token.
 */
export function parseClientToken(file: string, text: string): string {
  const lines = linesOf(text);
  const [only] = lines;
  if (lines.length === 1 && only!.words.length === 1 && SECRET.test(only!.words[0]!)) return only!.words[0]!;
  const tokens = parseTokens(file, text);
  return (tokens.find(({ scope }) => scope === 'admin') ?? tokens[0]!).secret;
}

/** Returns a warning for each likely mistake in the text of a valid token file. */
export function tokenWarnings(file: string, text: string): readonly string[] {
  return linesOf(text).flatMap(({ number, words }) =>
    likelyMistakesIn(words).map((mistake) => `${file}: line ${number} ${mistake}`),
  );
}

export function countScopes(tokens: readonly AccessToken[]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    SCOPES.map((scope) => [scope, tokens.filter((token) => token.scope === scope).length]),
  );
}

/** Describes the number of tokens per scope, such as `admin 1, replication 2, monitor none`. */
export function describeScopes(tokens: readonly AccessToken[]): string {
  return Object.entries(countScopes(tokens))
    .map(([scope, count]) => `${scope} ${count === 0 ? 'none' : count}`)
    .join(', ');
}

const EXPECTED = '32 to 256 letters, digits or -._~+/';

function tokenOf([scope, ...words]: readonly string[], fail: (fault: string) => never): AccessToken {
  if (!isScope(scope)) {
    fail(`does not begin with a scope, expected one of ${SCOPES.join(', ')}, a space and the token`);
  }
  const secret = words.pop() ?? '';
  if (!SECRET.test(secret)) fail(`has no token after the scope, expected ${EXPECTED} as the last word`);
  return { scope, ...parseTerms(scope, words, fail), secret };
}

function linesOf(text: string): readonly { readonly number: number; readonly words: readonly string[] }[] {
  return contentLines(text).map((line) => ({ number: line.number, words: wordsOf(line) }));
}
