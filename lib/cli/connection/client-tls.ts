import { ShiplogError } from '../../base/errors.ts';
import { type TlsFiles, parseTls } from '../../config/tls-files.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import { readCredentialFile } from './credential-file.ts';

/** Holds the CAs that this process trusts, and the client certificate that it presents to nodes. */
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

  get hasCa(): boolean {
    return Boolean(this.#files.caFile);
  }

  /** Sets the CA file from `--ca-file`, which overrides SHIPLOG_CA_FILE. */
  useCaFile(caFile: string | undefined): void {
    this.#files = { ...this.#files, caFile: caFile ?? this.#files.caFile };
  }

  /**
   * Sets the credentials directly, for example from a node's configuration. Credential files given by flags
   * or environment variables are then ignored.
   */
  use(credentials: TlsCredentials): void {
    this.#credentials = credentials;
  }

  /**
   * Returns the TLS credentials. The CA, certificate and key files are read on the first call, so a command
   * that uses no HTTPS never reads them.
   * @throws ShiplogError `bad-config` if a file is invalid.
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
