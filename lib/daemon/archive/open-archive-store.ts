/** Opens the store that an archive's URL names, for a node or for a command. */
import { EncryptingStore } from '../../archive/encryption/encrypting-store.ts';
import { KeyFile, keyFileAt } from '../../archive/encryption/key-file.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import { parseArchiveUrl } from '../../archive/stores/archive-location.ts';
import { BucketObjectStore } from '../../archive/stores/bucket-object-store.ts';
import { DirectoryObjectStore } from '../../archive/stores/directory-object-store.ts';
import { withoutSecrets } from '../../arbiter/arbiter-location.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { type Variables, variable } from '../../env/variables.ts';
import { openBucketAccess } from '../../s3/bucket-access.ts';
import { ServiceTransport } from '../service-transport.ts';

/** A `CommandContext` fits this type. */
export interface OpenArchiveOptions {
  readonly environment: Environment;
  readonly variables: Variables;
  /** The file with the access key for a bucket. It takes precedence over the variables. */
  readonly credentialsFile?: string | undefined;
  /** The file with CAs to trust for a bucket. It takes precedence over `AWS_CA_BUNDLE`. */
  readonly caFile?: string | undefined;
  /** The file with the archive's keys. It takes precedence over `SHIPLOG_ARCHIVE_KEY_FILE`. */
  readonly keyFile?: string | undefined;
  /** A bucket calls this once if it turns out to keep the objects that were deleted. */
  readonly onVersioning?: (() => void) | undefined;
}

export interface OpenedArchiveStore {
  readonly store: ObjectStore;
  /** Ends the store's connections, and the requests that are under way on them. */
  close(): Promise<void>;
}

const TLS_ADVICE = {
  unknownCa: 'name the file of its CA in AWS_CA_BUNDLE',
  clientRefused: 'the archive does not support client certificates',
};

/**
 * Reads the credentials once, so that a mistake shows at the start. It does not contact the store.
 * @throws ShiplogError `bad-flag` if the URL is malformed.
 * @throws ShiplogError `bad-config` if credentials or certificates are missing or malformed.
 */
export async function openArchiveStore(
  url: string,
  options: OpenArchiveOptions,
): Promise<OpenedArchiveStore> {
  const { environment, variables } = options;
  const path = options.keyFile ?? variables['SHIPLOG_ARCHIVE_KEY_FILE'];
  const keyFile =
    path === undefined ? undefined : new KeyFile(keyFileAt(environment.disk, path), environment.clock);
  const opened = await openLocation(url, options);
  return { ...opened, store: new EncryptingStore(opened.store, keyFile, environment) };
}

async function openLocation(url: string, options: OpenArchiveOptions): Promise<OpenedArchiveStore> {
  const { environment, variables, credentialsFile, onVersioning } = options;
  const location = parseArchiveUrl(url);
  if (typeof location === 'string') {
    const shown = JSON.stringify(withoutSecrets(url));
    throw new ShiplogError('bad-flag', `the archive is ${shown}, expected ${location}`);
  }
  if (location.kind === 'directory') {
    return { store: new DirectoryObjectStore(environment, location.path), close: async () => {} };
  }

  const caFile = options.caFile ?? variable(variables, 'AWS_CA_BUNDLE');
  const tlsFiles = { caFile, certFile: undefined, keyFile: undefined, clientCaFile: undefined };
  const transport = new ServiceTransport(environment, tlsFiles, TLS_ADVICE, variables);
  const access = await openBucketAccess(location.prefix, {
    environment: { ...environment, transport },
    variables,
    credentialsFile,
  });
  await transport.readCertificates();
  return { store: new BucketObjectStore({ ...access, onVersioning }), close: access.close };
}
