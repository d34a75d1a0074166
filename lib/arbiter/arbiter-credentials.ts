/** Reads the passwords and tokens with which a node signs in at its arbiter. No message quotes them. */
import { ShiplogError } from '../base/errors.ts';
import { type TypedLine, contentLines, unquoted, wordsOf } from '../base/typed-text.ts';
import type { CredentialFile } from '../env/disk/credential-file.ts';
import { type Variables, variable } from '../env/variables.ts';

export interface EtcdUser {
  readonly name: string;
  readonly password: string;
}

/**
 * Returns the user from the file, or else from the variables of etcdctl. Returns undefined if there is none.
 * @throws ShiplogError `bad-config` if the name or the password is missing.
 */
export async function readEtcdUser(
  file: CredentialFile | undefined,
  variables: Variables,
): Promise<EtcdUser | undefined> {
  if (file !== undefined) {
    // A password may hold any character, so its line can't have a comment.
    const line = await onlyLineOf(file);
    const user = line && parseUser(unquoted(line.text));
    if (user !== undefined) return user;
    throw new ShiplogError('bad-config', `${file.path} has no user of etcd, expected one line USER:PASSWORD`);
  }
  const name = variable(variables, 'ETCDCTL_USER');
  if (name === undefined) return undefined;
  const password = variable(variables, 'ETCDCTL_PASSWORD');
  const user = password === undefined ? parseUser(name) : { name, password };
  if (user !== undefined) return user;
  throw new ShiplogError(
    'bad-config',
    'ETCDCTL_USER has no password, expected USER:PASSWORD, or the password in ETCDCTL_PASSWORD',
  );
}

/**
 * Returns the bearer token in a file. A scope and a name may precede it, as from `shiplog token new`.
 * @throws ShiplogError `bad-config` if the file holds anything else.
 */
export async function readBearerToken(file: CredentialFile): Promise<string> {
  const line = await onlyLineOf(file);
  const token = line && /^(?:[a-z-]+ (?:(?:name|prefix)=\S+ )*)?([!-~]+)$/.exec(wordsOf(line).join(' '))?.[1];
  if (token !== undefined) return token;
  throw new ShiplogError('bad-config', `${file.path} has no single token, expected one line with the token`);
}

async function onlyLineOf(file: CredentialFile): Promise<TypedLine | undefined> {
  const lines = contentLines(await file.read());
  return lines.length === 1 ? lines[0] : undefined;
}

function parseUser(text: string): EtcdUser | undefined {
  const match = /^([^:\r\n]+):(.+)$/.exec(text);
  return match === null ? undefined : { name: match[1]!, password: match[2]! };
}
