/**
 * The file of access tokens, one a line:
 *
 *   # for the backup
 *   client-read 6LqX…
 *
 * Several lines of one scope are valid at once: that is how a token is replaced. Messages name the line and
 * never what stands there.
 */
import { type AccessToken, SCOPES, type Scope, isScope } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Random } from '../../env/random.ts';
import { readConfigFile } from './config-file.ts';

/** What a Bearer header may carry (RFC 6750), and too long to be guessed. */
const SECRET = /^(?=.{32,256}$)[\w.~+/-]+=*$/;
const NEW_SECRET_BYTES = 32;

export function newToken(scope: Scope, random: Random): AccessToken {
  return { scope, secret: random.bytes(NEW_SECRET_BYTES).toString('base64url') };
}

export function formatToken({ scope, secret }: AccessToken): string {
  return `${scope} ${secret}`;
}

/** @throws ShiplogError `bad-config`, also where there is no token: an empty file must not open a node. */
export async function readTokens(disk: Disk, file: string): Promise<readonly AccessToken[]> {
  return parseTokens(file, await readConfigFile(disk, file));
}

/** @throws as `readTokens`. */
export function parseTokens(file: string, text: string): readonly AccessToken[] {
  const tokens = linesOf(text).map(({ number, words }): AccessToken => {
    const [scope, secret = '', ...rest] = words;
    if (!isScope(scope)) {
      throw new ShiplogError(
        'bad-config',
        `${file}: line ${number} begins with no scope, expected one of ${SCOPES.join(', ')}, ` +
          'a space and the token',
      );
    }
    if (!SECRET.test(secret) || rest.length > 0) {
      throw new ShiplogError(
        'bad-config',
        `${file}: line ${number} has no token behind the scope, expected ${EXPECTED}`,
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
 * The token that a client shows: that of an admin where there are several. A client's file may also hold a
 * token alone.
 * @throws as `readTokens`.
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

/** `admin 1, replication 1, client-write 2, client-read none, monitor 1` */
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
