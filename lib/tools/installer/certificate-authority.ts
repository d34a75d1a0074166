/** The CA of a cluster: `ca.key` and `ca.pem` in its folder. */
import { X509Certificate, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { join } from 'node:path';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { readTls } from '../../config/tls-files.ts';
import { CredentialFile } from '../../env/disk/credential-file.ts';
import type { TlsIdentity } from '../../env/network/tls-credentials.ts';
import type { InstallerContext } from './installer-context.ts';
import { isAddress } from './machine.ts';
import { createFiles } from './private-files.ts';
import { type CertificateFields, loadX509, signCertificate } from './sign-certificate.ts';

export interface CertificateRequest {
  readonly name: string;
  readonly keyFile: string;
  /** The certificate is valid for these DNS names and IP addresses. */
  readonly hosts: readonly string[];
  /** A node with a `clientCaFile` allows the scopes that these name to the holder of the certificate. */
  readonly scopeUris: readonly string[];
  readonly days: number;
}

export const CA_DAYS = 3650;
const DAY_MS = 86_400_000;
/** Certificates are dated back, so that a machine whose clock is behind accepts them at once. */
const BACKDATE_MS = DAY_MS;

export class CertificateAuthority {
  /** The CA's own certificate, in PEM. */
  readonly certificate: string;
  readonly #key: string;
  readonly #context: InstallerContext;
  readonly #directory: string;

  private constructor(context: InstallerContext, directory: string, { certificates, key }: TlsIdentity) {
    this.#context = context;
    this.#directory = directory;
    this.certificate = certificates;
    this.#key = key;
  }

  static async create(context: InstallerContext, directory: string): Promise<CertificateAuthority> {
    const { clock, random } = context.environment;
    const x509 = await loadX509();
    const key = newPrivateKey();
    // A client that trusts several clusters tells their CAs apart by this name.
    const name = `CN=Shiplog CA ${random.bytes(4).toString('hex')}`;
    const certificates = await sign(context, key, {
      subject: name,
      issuer: name,
      publicKey: publicKeyOf(key),
      notAfter: new Date(clock.wallMs() + CA_DAYS * DAY_MS),
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      ],
    });
    await createFiles(directory, { 'ca.key': key, 'ca.pem': certificates });
    return new CertificateAuthority(context, directory, { certificates, key });
  }

  /** @throws ShiplogError `bad-config` if key or certificate is missing, or they don't match. */
  static async open(context: InstallerContext, directory: string): Promise<CertificateAuthority> {
    const { identity } = await readTls(context.environment.disk, {
      certFile: join(directory, 'ca.pem'),
      keyFile: join(directory, 'ca.key'),
      caFile: undefined,
      clientCaFile: undefined,
    });
    return new CertificateAuthority(context, directory, identity!);
  }

  /**
   * Returns a certificate in PEM, for use as a server and as a client. It ends no later than the CA's own.
   * @throws ShiplogError `bad-config` if the CA has expired, or one of the two keys is unusable.
   */
  async issue({ name, keyFile, hosts, scopeUris, days }: CertificateRequest): Promise<string> {
    const { clock, disk } = this.#context.environment;
    const caFile = join(this.#directory, 'ca.pem');
    const x509 = await loadX509();
    const ca = new x509.X509Certificate(new X509Certificate(this.certificate).raw);
    if (ca.notAfter.getTime() <= clock.wallMs()) {
      throw new ShiplogError('bad-config', `the CA in ${caFile} expired on ${ca.notAfter.toISOString()}`);
    }
    const key = await new CredentialFile(disk, keyFile).read();
    const caKeyId = ca.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
    try {
      return await sign(this.#context, this.#key, {
        subject: [{ CN: [name] }],
        issuer: ca.subjectName,
        publicKey: publicKeyOf(key),
        notAfter: new Date(Math.min(clock.wallMs() + days * DAY_MS, ca.notAfter.getTime())),
        extensions: [
          ...(caKeyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(caKeyId)]),
          new x509.BasicConstraintsExtension(false, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
          new x509.ExtendedKeyUsageExtension([
            x509.ExtendedKeyUsage.serverAuth,
            x509.ExtendedKeyUsage.clientAuth,
          ]),
          new x509.SubjectAlternativeNameExtension([
            ...[...new Set(hosts)].map(
              (value) => ({ type: isAddress(value) ? x509.IP : x509.DNS, value }) as const,
            ),
            ...scopeUris.map((value) => ({ type: x509.URL, value }) as const),
          ]),
        ],
      });
    } catch (error) {
      const message = `the CA in ${caFile} can't certify the key in ${keyFile}: ${messageOf(error)}`;
      throw new ShiplogError('bad-config', message, { cause: error });
    }
  }
}

/** Returns a new P-256 key in PEM. */
export function newPrivateKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

function publicKeyOf(privateKey: string): Buffer<ArrayBuffer> {
  return createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
}

async function sign(
  { environment: { clock, random } }: InstallerContext,
  caKey: string,
  fields: CertificateFields,
): Promise<string> {
  const x509 = await loadX509();
  return signCertificate(
    {
      ...fields,
      serialNumber: random.bytes(16).toString('hex'),
      notBefore: new Date(clock.wallMs() - BACKDATE_MS),
      extensions: [await x509.SubjectKeyIdentifierExtension.create(fields.publicKey), ...fields.extensions!],
    },
    caKey,
  );
}
