/**
 * Asks for the temporary key of the role that the machine, task or pod has, through AWS's own providers.
 *
 * The variables choose exactly one provider. AWS's default chain would prefer a forgotten key to the role, and
 * may go on to the machine's role if that of the pod fails. The providers read their settings from `process.env`.
 */
import { ShiplogError, messageOf } from '../base/errors.ts';
import { SECRET_FOR_PATH, mayBeSecret } from '../base/secret-path.ts';
import type { Transport } from '../env/network/transport.ts';
import { requestWhole } from '../env/network/whole-response.ts';
import { type Variables, variable } from '../env/variables.ts';

export interface RoleKey {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

export interface RoleProvider {
  /** Messages call the service that gives out the keys by this name. */
  readonly name: string;
  fetchKey(signal: AbortSignal): Promise<RoleKey>;
}

export interface RoleProviderOptions {
  readonly variables: Variables;
  readonly region: string;
  /** Requests to STS take this transport, so that they use the same proxy and CAs as those to the bucket. */
  readonly transport: Transport;
}

interface StsRequest {
  readonly method: string;
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body?: string;
}

/** Without a logger, the providers write to the console, in the midst of a node's JSON log. */
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const LOCAL_SERVICE = { logger, timeout: 2_000, maxRetries: 0 };

/**
 * Loads the provider, and contacts no service. Each fetch makes a new instance, which has no cached key.
 * @throws ShiplogError `bad-config` if the variables rule out every role.
 */
export async function loadRoleProvider(options: RoleProviderOptions): Promise<RoleProvider> {
  const isSet = (name: string): boolean => variable(options.variables, name) !== undefined;
  if (isSet('AWS_WEB_IDENTITY_TOKEN_FILE')) {
    if (isSet('AWS_ROLE_ARN')) return loadWebIdentity(options);
    throw new ShiplogError(
      'bad-config',
      'AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN names no role',
    );
  }
  if (isSet('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI') || isSet('AWS_CONTAINER_CREDENTIALS_FULL_URI')) {
    const { fromHttp } = await import('@aws-sdk/credential-provider-http');
    const hide = hidingToken(options, 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE');
    return {
      name: 'the agent of ECS or Pod Identity',
      fetchKey: () => fromHttp(LOCAL_SERVICE)().catch(hide),
    };
  }
  if ((variable(options.variables, 'AWS_EC2_METADATA_DISABLED') ?? 'false') !== 'false') {
    throw new ShiplogError(
      'bad-config',
      'the URL of the bucket has credentials=role, but no variable names a role of ECS or EKS, and ' +
        'AWS_EC2_METADATA_DISABLED rules out that of the machine',
    );
  }
  const { fromInstanceMetadata } = await import('@smithy/credential-provider-imds');
  return { name: 'the metadata service of EC2', fetchKey: () => fromInstanceMetadata(LOCAL_SERVICE)() };
}

async function loadWebIdentity(options: RoleProviderOptions): Promise<RoleProvider> {
  const { region, transport } = options;
  const hide = hidingToken(options, 'AWS_WEB_IDENTITY_TOKEN_FILE');
  const { fromTokenFile } = await import('@aws-sdk/credential-provider-web-identity');
  return {
    name: 'STS',
    fetchKey: (signal) => {
      const requestHandler = { handle: (request: StsRequest) => askSts(transport, request, signal) };
      return fromTokenFile({ logger, clientConfig: { region, requestHandler } })().catch(hide);
    },
  };
}

/** The providers read the file in this variable themselves, and their errors quote its name. */
function hidingToken({ variables }: RoleProviderOptions, name: string): (error: unknown) => never {
  return (error) => {
    const path = variable(variables, name);
    if (path === undefined || !mayBeSecret(path) || !messageOf(error).includes(path)) throw error;
    throw new Error(`${name}: ${SECRET_FOR_PATH}`);
  };
}

async function askSts(transport: Transport, request: StsRequest, signal: AbortSignal): Promise<object> {
  const { method, protocol, hostname, port, path } = request;
  const origin = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}`;
  const { status, headers, body } = await requestWhole(transport, origin, {
    method,
    target: path,
    headers: request.headers,
    body: Buffer.from(request.body ?? ''),
    signal,
  });
  return { response: { statusCode: status, headers, body } };
}
