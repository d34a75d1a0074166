/** The CA of a cluster: `ca.key` and `ca.pem` in its folder. The program `openssl` makes the certificates. */
import { execFile } from 'node:child_process';
import { X509Certificate, generateKeyPairSync } from 'node:crypto';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ShiplogError } from '../../base/errors.ts';
import { isMissing } from '../../env/system-error.ts';
import { readTls } from '../../config/tls-files.ts';
import type { InstallerContext } from './installer-context.ts';
import { isAddress } from './machine.ts';
import { createFiles, withScratchFolder } from './private-files.ts';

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

/**
 * `openssl ca` can set the start of a certificate, which `openssl x509` can't before version 3.4. On macOS, the
 * program is LibreSSL, which lacks `rand_serial`.
 */
const OPENSSL_CONFIG = `[req]
distinguished_name = subject
[subject]
[ca]
default_ca = authority
[authority]
database = index
new_certs_dir = .
serial = serial
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
subjectKeyIdentifier = hash
`;

export class CertificateAuthority {
  /** The CA's own certificate, in PEM. */
  readonly certificate: string;
  readonly #context: InstallerContext;
  readonly #directory: string;

  private constructor(context: InstallerContext, directory: string, certificate: string) {
    this.#context = context;
    this.#directory = directory;
    this.certificate = certificate;
  }

  static async create(context: InstallerContext, directory: string): Promise<CertificateAuthority> {
    const { clock, random } = context.environment;
    await createFiles(directory, { 'ca.key': newPrivateKey() });
    const certificate = await sign(context, directory, {
      // A client that trusts several clusters tells their CAs apart by this name.
      name: `Shiplog CA ${random.bytes(4).toString('hex')}`,
      keyFile: join(directory, 'ca.key'),
      issuerFlags: ['-selfsign'],
      endMs: clock.wallMs() + CA_DAYS * DAY_MS,
      extensions: [
        'basicConstraints = critical, CA:TRUE, pathlen:0',
        'keyUsage = critical, keyCertSign, cRLSign',
      ],
    });
    await createFiles(directory, { 'ca.pem': certificate });
    return new CertificateAuthority(context, directory, certificate);
  }

  /** @throws ShiplogError `bad-config` if key or certificate is missing, or they don't match. */
  static async open(context: InstallerContext, directory: string): Promise<CertificateAuthority> {
    const { identity } = await readTls(context.environment.disk, {
      certFile: join(directory, 'ca.pem'),
      keyFile: join(directory, 'ca.key'),
      caFile: undefined,
      clientCaFile: undefined,
    });
    return new CertificateAuthority(context, directory, identity!.certificates);
  }

  /**
   * Returns a certificate in PEM, for use as a server and as a client. It ends no later than the CA's own.
   * @throws ShiplogError `bad-config` if the CA has expired, or openssl is missing or fails.
   */
  async issue({ name, keyFile, hosts, scopeUris, days }: CertificateRequest): Promise<string> {
    const caFile = join(this.#directory, 'ca.pem');
    const nowMs = this.#context.environment.clock.wallMs();
    const caEnd = new X509Certificate(this.certificate).validToDate;
    if (caEnd.getTime() <= nowMs) {
      throw new ShiplogError('bad-config', `the CA in ${caFile} expired on ${caEnd.toISOString()}`);
    }
    const altNames = [
      ...hosts.map((host) => `${isAddress(host) ? 'IP' : 'DNS'}:${host}`),
      ...scopeUris.map((uri) => `URI:${uri}`),
    ];
    return sign(this.#context, this.#directory, {
      name,
      keyFile,
      issuerFlags: ['-cert', resolve(caFile)],
      endMs: Math.min(nowMs + days * DAY_MS, caEnd.getTime()),
      extensions: [
        'authorityKeyIdentifier = keyid',
        'basicConstraints = critical, CA:FALSE',
        'keyUsage = critical, digitalSignature',
        'extendedKeyUsage = serverAuth, clientAuth',
        `subjectAltName = ${[...new Set(altNames)].join(', ')}`,
      ],
    });
  }
}

/** Returns a new P-256 key in PEM. */
export function newPrivateKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

interface Signing {
  readonly name: string;
  readonly keyFile: string;
  readonly issuerFlags: readonly string[];
  readonly endMs: number;
  readonly extensions: readonly string[];
}

function sign(context: InstallerContext, caDirectory: string, signing: Signing): Promise<string> {
  const { clock, random } = context.environment;
  const startMs = clock.wallMs() - BACKDATE_MS;
  // The first byte keeps the number positive, and its length fixed.
  const serial = `40${random.bytes(16).toString('hex')}\n`;
  return withScratchFolder(join(caDirectory, 'openssl'), async (scratch) => {
    await createFiles(scratch, {
      config: `${OPENSSL_CONFIG}${signing.extensions.join('\n')}\n`,
      index: '',
      serial,
    });
    await openssl(context, scratch, [
      ['req', '-new', '-config', 'config', '-out', 'request'],
      ['-key', resolve(signing.keyFile), '-subj', `/CN=${signing.name}`],
    ]);
    return openssl(context, scratch, [
      ['ca', '-batch', '-notext', '-config', 'config', '-in', 'request'],
      ['-keyfile', resolve(caDirectory, 'ca.key'), ...signing.issuerFlags],
      ['-startdate', opensslTime(startMs), '-enddate', opensslTime(signing.endMs)],
    ]);
  });
}

/** Runs openssl in `directory`, and returns its standard output. */
async function openssl(
  { variables }: InstallerContext,
  directory: string,
  argumentGroups: readonly (readonly string[])[],
): Promise<string> {
  try {
    const options = { cwd: directory, env: variables };
    return (await promisify(execFile)('openssl', argumentGroups.flat(), options)).stdout;
  } catch (error) {
    const message = isMissing(error)
      ? 'the program openssl, which makes the certificates, is not on the PATH: install it'
      : `openssl could not make a certificate: ${(error as { stderr?: string }).stderr?.trim()}`;
    throw new ShiplogError('bad-config', message, { cause: error });
  }
}

/** Formats a time as `YYYYMMDDHHMMSSZ`. */
function opensslTime(ms: number): string {
  return new Date(ms).toISOString().replaceAll(/[-:T]|\.\d+/g, '');
}
