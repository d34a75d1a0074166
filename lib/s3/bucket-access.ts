/** Finds the store's address and the credentials that the URL of a bucket asks for. */
import type { Environment } from '../env/environment.ts';
import type { Variables } from '../env/variables.ts';
import { RoleCredentials } from './role-credentials.ts';
import { loadRoleProvider } from './role-provider.ts';
import type { S3BucketOptions } from './s3-bucket.ts';
import { findS3Credentials } from './s3-credentials.ts';
import { type S3Location, resolveEndpoint } from './s3-location.ts';

export interface BucketAccessOptions {
  readonly environment: Pick<Environment, 'clock' | 'disk' | 'transport'>;
  readonly variables: Variables;
  /** The file with the access key. It takes precedence over the variables. A role uses neither. */
  readonly credentialsFile: string | undefined;
}

export interface BucketAccess extends S3BucketOptions {
  /** Closes the transport, and ends the renewal of a role's key. */
  readonly close: () => Promise<void>;
}

/**
 * Reads a key once, so that a mistake shows at the start. It contacts no service.
 * @throws ShiplogError `bad-config` if the endpoint or the credentials are missing or malformed.
 */
export async function openBucketAccess(
  named: S3Location,
  { environment, variables, credentialsFile }: BucketAccessOptions,
): Promise<BucketAccess> {
  const { clock, disk, transport } = environment;
  const location = resolveEndpoint(named, variables);
  if (location.credentials !== 'role') {
    const credentials = await findS3Credentials(disk, variables, credentialsFile);
    await credentials();
    return { clock, transport, location, credentials, close: () => transport.close() };
  }
  const provider = await loadRoleProvider({ variables, region: location.region, transport });
  const role = new RoleCredentials(clock, provider);
  const close = (): Promise<void> => {
    role.close();
    return transport.close();
  };
  return { clock, transport, location, credentials: () => role.current(), close };
}
