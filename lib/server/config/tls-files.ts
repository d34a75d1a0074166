/** The files of certificates and keys, all in PEM. Messages name a file and never what stands there. */
import { X509Certificate } from 'node:crypto';
import { checkServerIdentity, createSecureContext } from 'node:tls';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { TlsCredentials, TlsIdentity } from '../../env/network/tls-credentials.ts';
import { readConfigFile } from './config-file.ts';
import type { Config } from './schema.ts';

export type TlsFiles = Pick<Config, 'certFile' | 'keyFile' | 'caFile' | 'clientCaFile'>;

/** @throws ShiplogError `bad-config` where a file can't be read, or is not what it should be. */
export async function readTls(disk: Disk, files: TlsFiles): Promise<TlsCredentials> {
  const texts = new Map<string, string>();
  for (const file of new Set(namesOf(files))) texts.set(file, await readConfigFile(disk, file));
  return parseTls(files, (file) => texts.get(file)!);
}

/** @throws as `readTls`. */
export function parseTls(
  { certFile, keyFile, caFile, clientCaFile }: TlsFiles,
  textOf: (file: string) => string,
): TlsCredentials {
  const certificatesOf = (file: string | undefined): string | undefined =>
    file === undefined ? undefined : checkedCertificates(file, textOf(file));
  return {
    identity:
      certFile === undefined || keyFile === undefined
        ? undefined
        : checkedIdentity(certFile, keyFile, { certificates: textOf(certFile), key: textOf(keyFile) }),
    serverCas: certificatesOf(caFile),
    clientCas: certificatesOf(clientCaFile),
  };
}

export function namesOf({ certFile, keyFile, caFile, clientCaFile }: TlsFiles): readonly string[] {
  return [certFile, keyFile, caFile, clientCaFile].filter((file) => file !== undefined);
}

/** The names that the certificate is for, as `DNS:a.example, IP Address:10.0.0.1`. */
export function namesInCertificate({ certificates }: TlsIdentity): string {
  return new X509Certificate(certificates).subjectAltName ?? 'no name';
}

/** Whether those who ask for this URL will believe the certificate, as far as its names go. */
export function isForUrl({ certificates }: TlsIdentity, url: string): boolean {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  return checkServerIdentity(host, new X509Certificate(certificates).toLegacyObject()) === undefined;
}

/** When the first of the certificates that are shown ends. */
export function expiryOf({ certificates }: TlsIdentity): Date {
  return new Date(
    Math.min(
      ...certificatesIn(certificates).map((certificate) =>
        new X509Certificate(certificate).validToDate.getTime(),
      ),
    ),
  );
}

function checkedIdentity(certFile: string, keyFile: string, identity: TlsIdentity): TlsIdentity {
  checkedCertificates(certFile, identity.certificates);
  try {
    createSecureContext({ cert: identity.certificates, key: identity.key });
  } catch (error) {
    const reason = (error as { reason?: string }).reason ?? messageOf(error);
    throw new ShiplogError(
      'bad-config',
      `${keyFile} is not the key of the certificate in ${certFile}, ` +
        `or one of them is not fit for TLS: ${reason}`,
      { cause: error },
    );
  }
  return identity;
}

function checkedCertificates(file: string, text: string): string {
  const certificates = certificatesIn(text);
  if (certificates.length === 0) {
    throw new ShiplogError(
      'bad-config',
      `${file} has no certificate, expected PEM: lines from -----BEGIN CERTIFICATE----- on`,
    );
  }
  for (const [index, certificate] of certificates.entries()) {
    try {
      void new X509Certificate(certificate);
    } catch (error) {
      throw new ShiplogError(
        'bad-config',
        `${file}: certificate ${index + 1} can't be read: ${messageOf(error)}`,
        { cause: error },
      );
    }
  }
  return text;
}

function certificatesIn(text: string): readonly string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----/g) ?? [];
}
