/** A certificate authority of its own, made with openssl. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TlsIdentity } from '../../lib/env/network/tls-credentials.ts';

export interface IssueOptions {
  /** As openssl takes them. */
  readonly altNames?: string;
  /** From now on; below 0 it has expired. */
  readonly days?: number;
}

export interface IssuedCertificate {
  readonly certFile: string;
  readonly keyFile: string;
}

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc'];
const LOOPBACK = 'DNS:localhost,IP:127.0.0.1';

export class TestCa {
  readonly certFile: string;
  readonly #keyFile: string;
  readonly #directory: string;

  constructor(directory: string, name = 'ca') {
    this.#directory = directory;
    this.certFile = join(directory, `${name}.pem`);
    this.#keyFile = join(directory, `${name}.key`);
    openssl(
      'req',
      '-x509',
      ...NEW_KEY,
      '-days',
      '30',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      this.#keyFile,
      '-out',
      this.certFile,
    );
  }

  get certificate(): string {
    return readFileSync(this.certFile, 'utf8');
  }

  /** Below the same name again, it replaces what was there. */
  issue(name: string, { altNames = LOOPBACK, days = 30 }: IssueOptions = {}): IssuedCertificate {
    const issued = {
      certFile: join(this.#directory, `${name}.pem`),
      keyFile: join(this.#directory, `${name}.key`),
    };
    const extensions = ['basicConstraints=critical,CA:FALSE', `subjectAltName=${altNames}`].flatMap(
      (extension) => ['-addext', extension],
    );
    const requestFile = join(this.#directory, `${name}.csr`);
    openssl(
      'req',
      '-new',
      ...NEW_KEY,
      '-subj',
      `/CN=${name}`,
      ...extensions,
      '-keyout',
      issued.keyFile,
      '-out',
      requestFile,
    );
    openssl(
      'x509',
      '-req',
      '-in',
      requestFile,
      '-copy_extensions',
      'copy',
      '-CA',
      this.certFile,
      '-CAkey',
      this.#keyFile,
      '-days',
      String(days),
      '-out',
      issued.certFile,
    );
    return issued;
  }
}

export function identityIn({ certFile, keyFile }: IssuedCertificate): TlsIdentity {
  return { certificates: readFileSync(certFile, 'utf8'), key: readFileSync(keyFile, 'utf8') };
}

function openssl(...args: readonly string[]): void {
  execFileSync('openssl', args, { stdio: ['ignore', 'ignore', 'pipe'] });
}
