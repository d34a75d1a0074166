/**
 * Parses the file of access tokens. Each token is one line with a scope (what the token allows) and a secret:
 *
 *   # for the backup
 *   client-read 6LqX…
 *
 * A scope may have several valid tokens at once, so that tokens can be rotated. Error messages name a line
 * but never quote it.
 */
import { type AccessToken, SCOPES, type Scope, isScope } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Random } from '../../env/random.ts';
import { readConfigFile } from './config-file.ts';

/** A secret must be valid in a Bearer header (RFC 6750), and too long to guess. */
const SECRET = /^(?=.{32,256}$)[\w.~+/-]+=*$/;
const NEW_SECRET_BYTES = 32;

export function newToken(scope: Scope, random: Random): AccessToken {
  return { scope, secret: random.bytes(NEW_SECRET_BYTES).toString('base64url') };
}

export function formatToken({ scope, secret }: AccessToken): string {
  return `${scope} ${secret}`;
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
  const tokens = linesOf(text).map(({ number, words }): AccessToken => {
    const [scope, secret = '', ...rest] = words;
    if (!isScope(scope)) {
      throw new ShiplogError(
        'bad-config',
        `${file}: line ${number} does not begin with a scope, expected one of ${SCOPES.join(', ')}, ` +
          'a space and the token',
      );
    }
    if (!SECRET.test(secret) || rest.length > 0) {
      throw new ShiplogError(
        'bad-config',
        `${file}: line ${number} has no token after the scope, expected ${EXPECTED}`,
      );
    }
    return { scope, secret };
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

function linesOf(text: string): readonly { readonly number: number; readonly words: readonly string[] }[] {
  return text
    .split('\n')
    .map((line, index) => ({ number: index + 1, words: line.trim().split(/\s+/) }))
    .filter(({ words: [first] }) => first !== '' && !first!.startsWith('#'));
}
