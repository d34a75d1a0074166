/** Opens the arbiter that a node's configuration names. */
import { type ArbiterLocation, parseArbiterUrl } from '../../arbiter/arbiter-location.ts';
import type { Arbiter } from '../../arbiter/arbiter.ts';
import { SERVICE_ACCOUNT_DIRECTORY, openArbiter } from '../../arbiter/open-arbiter.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { type Variables, variable } from '../../env/variables.ts';
import type { CertificateCheck } from '../certificate-check.ts';
import type { Config } from '../../config/schema.ts';
import type { TlsFiles } from '../../config/tls-files.ts';
import { ServiceTransport, type TlsAdvice } from '../service-transport.ts';

export const ARBITER_TLS_ADVICE: TlsAdvice = {
  unknownCa: 'name the file of its CA in arbiterCaFile',
  clientRefused: 'name one in arbiterCertFile and arbiterKeyFile',
};

/**
 * Returns the arbiter, or undefined if the configuration names none. The caller must close it.
 * @throws ShiplogError `bad-config` if its credentials or certificates are missing or malformed.
 */
export async function openConfiguredArbiter(
  config: Config,
  environment: Environment,
  variables: Variables,
  certificateCheck?: CertificateCheck,
): Promise<Arbiter | undefined> {
  if (config.arbiter === undefined) return undefined;
  const location = parseArbiterUrl(config.arbiter);
  assert(typeof location !== 'string', 'the configuration has validated the URL of the arbiter');
  const tlsFiles = tlsFilesOf(location, config, variables);
  const transport = new ServiceTransport(environment, tlsFiles, ARBITER_TLS_ADVICE, variables);
  const arbiter = await openArbiter(location, {
    environment: { ...environment, transport },
    variables,
    credentialsFile: config.arbiterCredentialsFile,
  });
  await transport.readCertificates();
  certificateCheck?.watch(tlsFiles, () => transport.credentials);
  return arbiter;
}

function tlsFilesOf(location: ArbiterLocation, config: Config, variables: Variables): TlsFiles {
  const usual = usualTlsFiles(location, variables);
  const [certFile, keyFile] =
    config.arbiterCertFile === undefined
      ? [usual.certFile, usual.keyFile]
      : [config.arbiterCertFile, config.arbiterKeyFile];
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new ShiplogError(
      'bad-config',
      'a certificate and its key belong together: set both ETCDCTL_CERT and ETCDCTL_KEY',
    );
  }
  return { caFile: config.arbiterCaFile ?? usual.caFile, certFile, keyFile, clientCaFile: undefined };
}

/** Returns the files that other clients of this kind of store would use. */
function usualTlsFiles(location: ArbiterLocation, variables: Variables): Partial<TlsFiles> {
  switch (location.kind) {
    case 'directory':
    case 'witness':
      return {};
    case 'etcd':
      return {
        caFile: variable(variables, 'ETCDCTL_CACERT'),
        certFile: variable(variables, 'ETCDCTL_CERT'),
        keyFile: variable(variables, 'ETCDCTL_KEY'),
      };
    case 'kubernetes':
      return { caFile: `${SERVICE_ACCOUNT_DIRECTORY}/ca.crt` };
    case 's3':
      return { caFile: variable(variables, 'AWS_CA_BUNDLE') };
  }
}
