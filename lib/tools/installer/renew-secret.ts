/** Renews the certificate in a Secret of Kubernetes. The Helm chart's CronJob runs this. */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { CredentialFile } from '../../env/disk/credential-file.ts';
import { jsonOf, quoteService, requestWhole } from '../../env/network/whole-response.ts';
import { CertificateAuthority } from './certificate-authority.ts';
import type { InstallerContext } from './installer-context.ts';

export interface SecretRenewal {
  /** The Secret's URL at the API server. */
  readonly url: URL;
  /** It holds `ca.pem`, `ca.key`, the Secret's `tls.key`, and the service account's `token`. */
  readonly directory: string;
  readonly days: number;
}

interface Secret {
  readonly metadata: { readonly name: string };
  readonly data: Readonly<Record<string, string>>;
}

const DAY_MS = 86_400_000;

/** Renews the certificate for the same names, once less than half of `days` is left. Returns when it ends. */
export async function renewSecret(context: InstallerContext, renewal: SecretRenewal): Promise<Date> {
  const { directory, days } = renewal;
  const secret = await request(context, renewal, 'GET');
  const { validToDate, subjectAltName = '' } = new X509Certificate(atob(secret.data['tls.crt']!));
  if (validToDate.getTime() - context.environment.clock.wallMs() > (days * DAY_MS) / 2) return validToDate;

  const authority = await CertificateAuthority.open(context, directory);
  const certificate = await authority.issue({
    name: secret.metadata.name,
    keyFile: join(directory, 'tls.key'),
    hosts: subjectAltName.split(', ').map((name) => name.replace(/^(?:DNS|IP Address):/, '')),
    scopeUris: [],
    days,
  });
  await request(context, renewal, 'PATCH', {
    ...secret,
    metadata: { ...secret.metadata, managedFields: undefined },
    data: { ...secret.data, 'tls.crt': btoa(certificate) },
  });
  return new X509Certificate(certificate).validToDate;
}

async function request(
  { environment: { disk, transport } }: InstallerContext,
  { url, directory }: SecretRenewal,
  method: 'GET' | 'PATCH',
  secret?: object,
): Promise<Secret> {
  const token = (await new CredentialFile(disk, join(directory, 'token')).read()).trim();
  const response = await requestWhole(transport, url.origin, {
    method,
    // Helm's next upgrade would refuse to change a field that another manager has written.
    target: method === 'GET' ? url.pathname : `${url.pathname}?fieldManager=helm&force=true`,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/apply-patch+yaml' },
    ...(secret !== undefined && { body: Buffer.from(JSON.stringify(secret)) }),
  });
  if (response.status === 200) return jsonOf(response) as Secret;
  const words = quoteService(response.body.toString(), [token]);
  throw new Error(`Kubernetes answered ${method} ${url.href} with ${response.status}: ${words}`);
}
