import { ShiplogError } from '../../base/errors.ts';
import { type TlsFiles, parseTls } from '../../server/config/tls-files.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import { readCredentialFile } from './credential-file.ts';

/** By which CAs this process believes nodes, and what it shows to those that ask for a certificate. */
export class ClientTls {
  #files: TlsFiles;
  #credentials: TlsCredentials | undefined;

  constructor(variables: Readonly<Record<string, string | undefined>>) {
    const fileIn = (name: string): string | undefined => variables[name] || undefined;
    this.#files = {
      certFile: fileIn('SHIPLOG_CERT_FILE'),
      keyFile: fileIn('SHIPLOG_KEY_FILE'),
      caFile: fileIn('SHIPLOG_CA_FILE'),
      clientCaFile: undefined,
    };
  }

  /** What the command line says counts more than the variable. */
  useCaFile(caFile: string | undefined): void {
    this.#files = { ...this.#files, caFile: caFile ?? this.#files.caFile };
  }

  /** Instead of all that: what a node's configuration says. */
  use(credentials: TlsCredentials): void {
    this.#credentials = credentials;
  }

  /**
   * Only when a node is asked over HTTPS: other commands do without the files.
   * @throws ShiplogError `bad-config`.
   */
  read(): TlsCredentials {
    this.#credentials ??= parseTls(checked(this.#files), readCredentialFile);
    return this.#credentials;
  }
}

function checked(files: TlsFiles): TlsFiles {
  if ((files.certFile === undefined) === (files.keyFile === undefined)) return files;
  throw new ShiplogError(
    'bad-config',
    'a certificate and its key belong together: set both SHIPLOG_CERT_FILE and SHIPLOG_KEY_FILE',
  );
}
