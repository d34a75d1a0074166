/** Builds the arbiter for a location, with the credentials that its kind of store usually takes. */
import { ShiplogError, unreachable } from '../base/errors.ts';
import { CredentialFile } from '../env/disk/credential-file.ts';
import type { Environment } from '../env/environment.ts';
import { type Variables, variable } from '../env/variables.ts';
import { openBucketAccess } from '../s3/bucket-access.ts';
import { S3Bucket } from '../s3/s3-bucket.ts';
import { identityOf } from '../s3/s3-location.ts';
import { readBearerToken, readEtcdUser } from './arbiter-credentials.ts';
import { type ArbiterLocation, formatArbiterUrl } from './arbiter-location.ts';
import type { Arbiter } from './arbiter.ts';
import type { ConditionalStore } from './conditional-store.ts';
import { StoreArbiter } from './store-arbiter.ts';
import { BucketStore } from './stores/bucket-store.ts';
import { DirectoryStore } from './stores/directory-store.ts';
import { EtcdStore } from './stores/etcd-store.ts';
import { LeaseStore } from './stores/lease-store.ts';
import { WitnessStore } from './stores/witness-store.ts';

export interface OpenArbiterOptions {
  /** The arbiter takes over the environment's transport, and closes it. */
  readonly environment: Environment;
  readonly variables: Variables;
  /** The file with the password, token or key. It takes precedence over the variables. */
  readonly credentialsFile: string | undefined;
}

/** Kubernetes mounts the token and the CA of a pod's service account here. */
export const SERVICE_ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount';

/**
 * Reads the credentials once, so that a mistake stops the node at its start. It does not contact the store.
 * @throws ShiplogError `bad-config` if the credentials are missing or malformed.
 */
export async function openArbiter(location: ArbiterLocation, options: OpenArbiterOptions): Promise<Arbiter> {
  const { environment, variables, credentialsFile } = options;
  const { clock, disk, random, transport } = environment;
  const file = credentialsFile === undefined ? undefined : new CredentialFile(disk, credentialsFile);
  const arbiterOn = <Tag>(store: ConditionalStore<Tag>, key: string): Arbiter =>
    new StoreArbiter({ url: formatArbiterUrl(location), store, key, random, close: () => transport.close() });

  switch (location.kind) {
    case 'directory':
      return arbiterOn(new DirectoryStore(environment, location.path), 'record');
    case 'etcd': {
      const user = await checked(() => readEtcdUser(file, variables));
      return arbiterOn(
        new EtcdStore({ clock, transport, endpoints: location.endpoints, user }),
        location.key,
      );
    }
    case 'kubernetes': {
      const origin = apiServerOf(variables);
      const tokenFile = file ?? new CredentialFile(disk, `${SERVICE_ACCOUNT_DIRECTORY}/token`);
      const token = await checked(() => readBearerToken(tokenFile));
      const store = new LeaseStore({ transport, origin, namespace: location.namespace, token });
      return arbiterOn(store, location.lease);
    }
    case 's3': {
      const access = await openBucketAccess(location.object, options);
      return new StoreArbiter({
        url: identityOf(access.location),
        store: new BucketStore(new S3Bucket(access), clock),
        key: location.object.path,
        random,
        close: access.close,
      });
    }
    case 'witness': {
      const token = await checked(async () => (file === undefined ? undefined : readBearerToken(file)));
      return arbiterOn(new WitnessStore({ transport, origin: location.origin, token }), location.key);
    }
    default:
      return unreachable(location);
  }
}

/** Returns the source of a credential, after one call of it has succeeded. */
async function checked<Credential>(source: () => Promise<Credential>): Promise<() => Promise<Credential>> {
  await source();
  return source;
}

function apiServerOf(variables: Variables): string {
  const host = variable(variables, 'KUBERNETES_SERVICE_HOST') ?? '';
  const port = variable(variables, 'KUBERNETES_SERVICE_PORT') ?? '443';
  const url = host === '' ? null : URL.parse(`https://${host.includes(':') ? `[${host}]` : host}:${port}`);
  if (url !== null) return url.origin;
  throw new ShiplogError(
    'bad-config',
    'a kubernetes:// arbiter needs the host and port of the API server in KUBERNETES_SERVICE_HOST and ' +
      'KUBERNETES_SERVICE_PORT, which Kubernetes sets in every pod',
  );
}
