/**
 * The connections to an arbiter. They are separate from those between nodes, so that the arbiter's CA can't
 * vouch for a node. The certificates are read again for each request, so replacing them takes no restart.
 */
import { isDeepStrictEqual } from 'node:util';
import { CredentialFile } from '../../env/disk/credential-file.ts';
import type { Environment } from '../../env/environment.ts';
import { RealTransport } from '../../env/network/real-transport.ts';
import { isUnknownCa } from '../../env/network/tls-client.ts';
import { NO_TLS, type TlsCredentials } from '../../env/network/tls-credentials.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../../env/network/transport.ts';
import { type TlsFiles, namesOf, parseTls } from '../config/tls-files.ts';

export class ArbiterTransport implements Transport {
  readonly #tlsFiles: TlsFiles;
  readonly #files: readonly CredentialFile[];
  readonly #transport: Transport;
  #texts = new Map<string, string>();
  #credentials: TlsCredentials = NO_TLS;

  constructor({ clock, disk }: Pick<Environment, 'clock' | 'disk'>, tlsFiles: TlsFiles) {
    this.#tlsFiles = tlsFiles;
    this.#files = [...new Set(namesOf(tlsFiles))].map((path) => new CredentialFile(disk, path));
    this.#transport = new RealTransport({ clock, tls: () => this.#credentials });
  }

  /** @throws ShiplogError `bad-config` if a file is unreadable or invalid. */
  async readCertificates(): Promise<void> {
    const texts = new Map<string, string>();
    for (const file of this.#files) texts.set(file.path, await file.read());
    // New credentials make the transport open new connections, so unchanged files keep the old ones.
    if (isDeepStrictEqual(texts, this.#texts)) return;
    this.#credentials = parseTls(this.#tlsFiles, (path) => texts.get(path)!);
    this.#texts = texts;
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    await this.readCertificates();
    try {
      return await this.#transport.request(baseUrl, request);
    } catch (error) {
      if (!(error instanceof TransportError) || !isUnknownCa(error.cause)) throw error;
      throw new TransportError(
        `${baseUrl}: no trusted CA has signed its certificate; name the file of its CA in arbiterCaFile`,
        { cause: error.cause, mayHaveArrived: false, involvesTls: true },
      );
    }
  }

  close(): Promise<void> {
    return this.#transport.close();
  }
}
