/** Collects the user's files of which every node gets a copy: credentials, CAs and the package. */
import { readBearerToken, readEtcdUser } from '../../arbiter/arbiter-credentials.ts';
import { newArchiveKey } from '../../archive/encryption/archive-keys.ts';
import { readKeyFile } from '../../archive/encryption/key-file.ts';
import { PLAIN } from '../../protocol/archive-document.ts';
import { ShiplogError } from '../../base/errors.ts';
import { CredentialFile } from '../../env/disk/credential-file.ts';
import { variable } from '../../env/variables.ts';
import { formatSetting } from '../../s3/aws-profile.ts';
import { findS3Credentials } from '../../s3/s3-credentials.ts';
import { certificatesIn, readTls } from '../../config/tls-files.ts';
import type { InstallerContext } from './installer-context.ts';
import { PACKAGE_FILES, readPackages } from './package-file.ts';
import type { Files } from './private-files.ts';
import { type StoreUrls, isBucketUrl, needsBucketKey } from './store-urls.ts';

export interface FileFlags {
  readonly bucketCredentialsFile?: string;
  readonly bucketCaFile?: string;
  readonly arbiterCredentialsFile?: string;
  readonly arbiterCaFile?: string;
  readonly arbiterCertFile?: string;
  readonly arbiterKeyFile?: string;
  readonly encryptArchive?: boolean;
  readonly plainArchive?: boolean;
  readonly archiveKeyFile?: string;
  readonly package?: readonly string[];
}

/** The files have these names in the folders, and `config/systemd/install.sh` knows them, too. */
export const SHARED_FILES = {
  tokens: 'tokens',
  bucketCredentials: 'aws-credentials',
  bucketCa: 'bucket-ca.pem',
  arbiterCredentials: 'arbiter-credentials',
  arbiterCa: 'arbiter-ca.pem',
  arbiterCertificate: 'arbiter.client.pem',
  arbiterKey: 'arbiter.client.key',
  archiveKeys: 'archive-keys',
  ...PACKAGE_FILES,
} as const;

/**
 * Reads and checks the files. It contacts no store.
 * @throws ShiplogError `bad-flag` if a flag names a file that the stores don't use.
 * @throws ShiplogError `bad-config` if a file is missing or malformed.
 */
export async function collectSharedFiles(
  context: InstallerContext,
  flags: FileFlags & { readonly restore?: unknown },
  stores: StoreUrls,
): Promise<Files> {
  return {
    ...(await bucketFiles(context, flags, stores, flags.restore !== undefined)),
    ...(await arbiterFiles(context, flags, stores)),
    ...(await archiveKeyFiles(context, flags, stores, flags.restore !== undefined)),
    ...(await readPackages(context.environment.disk, flags.package ?? [])),
  };
}

async function archiveKeyFiles(
  { environment }: InstallerContext,
  { encryptArchive, plainArchive, archiveKeyFile }: FileFlags,
  { archive }: StoreUrls,
  isRestore: boolean,
): Promise<Files> {
  if (archive === undefined) {
    if ((encryptArchive ?? plainArchive ?? archiveKeyFile) === undefined) return {};
    throw new ShiplogError(
      'bad-flag',
      '--encrypt-archive, --plain-archive and --archive-key-file need --bucket or --archive',
    );
  }
  if (plainArchive === true) {
    if (archiveKeyFile === undefined) return {};
    throw new ShiplogError(
      'bad-flag',
      `--plain-archive does not go with the keys in ${archiveKeyFile}: leave it out, or name a new folder with --dir`,
    );
  }
  // A restore with a new key reads the plain archive of the lost cluster.
  const text =
    archiveKeyFile === undefined
      ? `${newArchiveKey(environment.random)}\n${isRestore ? `${PLAIN}\n` : ''}`
      : await readKeyFile(environment.disk, archiveKeyFile);
  return { [SHARED_FILES.archiveKeys]: text };
}

async function bucketFiles(
  context: InstallerContext,
  flags: FileFlags,
  stores: StoreUrls,
  isRestore: boolean,
): Promise<Files> {
  if (!isBucketUrl(stores.arbiter) && !isBucketUrl(stores.archive)) {
    if ((flags.bucketCredentialsFile ?? flags.bucketCaFile) === undefined) return {};
    throw new ShiplogError('bad-flag', '--bucket-credentials-file and --bucket-ca-file need a bucket');
  }
  const needsKey = needsBucketKey(stores.arbiter) || needsBucketKey(stores.archive);
  if (!needsKey && !isRestore && flags.bucketCredentialsFile !== undefined) {
    throw new ShiplogError(
      'bad-flag',
      'a bucket with credentials=role takes no --bucket-credentials-file, except for `init restore`',
    );
  }
  const { serverCas } = await readTls(context.environment.disk, {
    caFile: flags.bucketCaFile ?? variable(context.variables, 'AWS_CA_BUNDLE'),
    certFile: undefined,
    keyFile: undefined,
    clientCaFile: undefined,
  });
  return {
    ...(needsKey && {
      [SHARED_FILES.bucketCredentials]: await bucketCredentials(context, flags.bucketCredentialsFile),
    }),
    ...(serverCas !== undefined && { [SHARED_FILES.bucketCa]: onlyCertificates(serverCas) }),
  };
}

/** Returns an AWS credentials file with the one chosen key, so that the user's other profiles stay here. */
async function bucketCredentials(
  { environment, variables, terminal }: InstallerContext,
  file: string | undefined,
): Promise<string> {
  // The key in ~/.aws/credentials is often a person's own, so it is copied only if the user names it.
  const named =
    file ?? variable(variables, 'AWS_ACCESS_KEY_ID') ?? variable(variables, 'AWS_SHARED_CREDENTIALS_FILE');
  if (named === undefined) {
    throw new ShiplogError(
      'bad-config',
      'the nodes need a key for the bucket: name an AWS credentials file with --bucket-credentials-file, ' +
        'or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; if the machines have a role, ' +
        'add credentials=role to the URL',
    );
  }
  if (file === undefined) terminal.note("The nodes get the bucket's key from this shell's AWS variables.");
  const readKey = await findS3Credentials(environment.disk, variables, file);
  const { accessKeyId, secretAccessKey, sessionToken } = await readKey();
  const lines = [
    '[default]',
    `aws_access_key_id = ${formatSetting(accessKeyId)}`,
    `aws_secret_access_key = ${formatSetting(secretAccessKey)}`,
  ];
  if (sessionToken !== undefined) {
    lines.push(`aws_session_token = ${sessionToken}`);
    terminal.warn(
      'The key for the bucket is temporary. ' +
        `Before it expires, replace /etc/shiplog/${SHARED_FILES.bucketCredentials} on each node.`,
    );
  }
  return `${lines.join('\n')}\n`;
}

async function arbiterFiles(context: InstallerContext, flags: FileFlags, stores: StoreUrls): Promise<Files> {
  const {
    arbiterCredentialsFile,
    arbiterCaFile: caFile,
    arbiterCertFile: certFile,
    arbiterKeyFile: keyFile,
  } = flags;
  if ((arbiterCredentialsFile ?? caFile ?? certFile ?? keyFile) === undefined) return {};
  if (stores.arbiter === undefined || isBucketUrl(stores.arbiter)) {
    throw new ShiplogError(
      'bad-flag',
      'the flags for files of the arbiter need --arbiter with etcd or a witness; ' +
        'a bucket takes --bucket-credentials-file and --bucket-ca-file',
    );
  }
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new ShiplogError(
      'bad-flag',
      '--arbiter-cert-file and --arbiter-key-file belong together: name both',
    );
  }
  const { disk } = context.environment;
  const { serverCas, identity } = await readTls(disk, { caFile, certFile, keyFile, clientCaFile: undefined });
  return {
    ...(arbiterCredentialsFile !== undefined && {
      [SHARED_FILES.arbiterCredentials]: await arbiterCredentials(
        new CredentialFile(disk, arbiterCredentialsFile),
        stores.arbiter,
      ),
    }),
    ...(serverCas !== undefined && { [SHARED_FILES.arbiterCa]: onlyCertificates(serverCas) }),
    ...(identity !== undefined && {
      [SHARED_FILES.arbiterCertificate]: identity.certificates,
      [SHARED_FILES.arbiterKey]: identity.key,
    }),
  };
}

async function arbiterCredentials(file: CredentialFile, arbiter: string): Promise<string> {
  if (arbiter.startsWith('etcd')) await readEtcdUser(file, {});
  else await readBearerToken(file);
  return file.read();
}

/** Drops all else from the file of a CA, which may also hold the CA's key. */
function onlyCertificates(pem: string): string {
  return `${certificatesIn(pem).join('\n')}\n`;
}
