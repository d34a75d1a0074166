/** Finds the access key for S3 in a file or in the variables of the AWS tools. No message quotes a key. */
import { ShiplogError } from '../base/errors.ts';
import { CredentialFile } from '../env/disk/credential-file.ts';
import type { Disk } from '../env/disk/disk.ts';
import { type Variables, variable } from '../env/variables.ts';
import { profileIn } from './aws-profile.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Only temporary credentials have a session token. */
  readonly sessionToken: string | undefined;
  /** This says why the key of a role could not be renewed. */
  readonly renewalFailure?: string | undefined;
}

/**
 * Returns the current credentials. A file is read again for each call, so another program can renew it.
 * @throws ShiplogError `bad-config` if they are unreadable or incomplete.
 */
export type S3CredentialSource = () => Promise<S3Credentials>;

/**
 * Chooses the first of these that is set: `path`, `AWS_ACCESS_KEY_ID`, `AWS_SHARED_CREDENTIALS_FILE`, and
 * `~/.aws/credentials`.
 * @throws ShiplogError `bad-config` if there is none.
 */
export async function findS3Credentials(
  disk: Disk,
  variables: Variables,
  path: string | undefined,
): Promise<S3CredentialSource> {
  if (path === undefined && variable(variables, 'AWS_ACCESS_KEY_ID') !== undefined) {
    return async () => credentialsOf('the environment', (name) => variable(variables, name));
  }
  const file = new CredentialFile(
    disk,
    path ?? variable(variables, 'AWS_SHARED_CREDENTIALS_FILE') ?? (await fileInHome(disk, variables)),
  );
  const profile = variable(variables, 'AWS_PROFILE') ?? 'default';
  return async () => {
    const settings = profileIn({ path: file.path, text: await file.read() }, profile);
    return credentialsOf(`${file.path}: the section [${profile}]`, (name) => settings.get(name));
  };
}

async function fileInHome(disk: Disk, variables: Variables): Promise<string> {
  const home = variable(variables, 'HOME');
  const path = `${home}/.aws/credentials`;
  if (home !== undefined && (await disk.exists(path))) return path;
  throw new ShiplogError(
    'bad-config',
    'there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file in ' +
      'AWS_SHARED_CREDENTIALS_FILE; for a role of EC2, ECS or EKS, add credentials=role to the URL',
  );
}

function credentialsOf(place: string, valueOf: (name: string) => string | undefined): S3Credentials {
  const accessKeyId = valueOf('AWS_ACCESS_KEY_ID');
  const secretAccessKey = valueOf('AWS_SECRET_ACCESS_KEY');
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    const missing = accessKeyId === undefined ? 'AWS_ACCESS_KEY_ID' : 'AWS_SECRET_ACCESS_KEY';
    throw new ShiplogError('bad-config', `${place} has no ${missing}`);
  }
  // A word processor makes quotation marks curly, and `docker --env-file` keeps them in a variable.
  if (/^["'“„‘]|["'”’]$/.test(accessKeyId) || /^[“„‘].*[”“’]$/.test(secretAccessKey)) {
    throw new ShiplogError('bad-config', `${place} has quotation marks as a part of its key: remove them`);
  }
  return { accessKeyId, secretAccessKey, sessionToken: valueOf('AWS_SESSION_TOKEN') };
}
