/**
 * Reads and validates the PEM files of certificates and keys. Error messages name a file but never quote its
 * content.
 */
import { X509Certificate } from 'node:crypto';
import { checkServerIdentity, createSecureContext } from 'node:tls';
import { ShiplogError, messageOf } from '../base/errors.ts';
import type { Disk } from '../env/disk/disk.ts';
import type { TlsCredentials, TlsIdentity } from '../env/network/tls-credentials.ts';
import { readConfigFile } from './config-file.ts';
import type { Config } from './schema.ts';

export type TlsFiles = Pick<Config, 'certFile' | 'keyFile' | 'caFile' | 'clientCaFile'>;

/**
 * Reads the configured TLS files.
 * @throws ShiplogError `bad-config` if a file is unreadable or invalid.
 */
export async function readTls(disk: Disk, files: TlsFiles): Promise<TlsCredentials> {
  const texts = new Map<string, string>();
  for (const file of new Set(namesOf(files))) texts.set(file, await readConfigFile(disk, file));
  return parseTls(files, (file) => texts.get(file)!);
}

/**
 * Validates the TLS files, whose content `textOf` supplies.
 * @throws ShiplogError `bad-config` if a file is invalid.
 */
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

/** Returns the certificate's subject alternative names, such as `DNS:a.example, IP Address:10.0.0.1`. */
export function namesInCertificate({ certificates }: TlsIdentity): string {
  return new X509Certificate(certificates).subjectAltName ?? 'no name';
}

/** Returns true if the certificate's names cover the host of `url`. */
export function isForUrl({ certificates }: TlsIdentity, url: string): boolean {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  return checkServerIdentity(host, new X509Certificate(certificates).toLegacyObject()) === undefined;
}

/** Returns the earliest expiry date in the certificate chain. */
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

/** Returns each certificate in a PEM text. */
export function certificatesIn(text: string): readonly string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----/g) ?? [];
}
