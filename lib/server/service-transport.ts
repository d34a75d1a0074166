/**
 * The connections to an outside service: an arbiter, or the bucket of an archive. They are separate from those
 * between nodes, so that the service's CA can't vouch for a node. The certificates are read again for each
 * request, so replacing them takes no restart.
 */
import { isDeepStrictEqual } from 'node:util';
import { CredentialFile } from '../env/disk/credential-file.ts';
import type { Environment } from '../env/environment.ts';
import { RealTransport } from '../env/network/real-transport.ts';
import { isUnknownCa } from '../env/network/tls-client.ts';
import { NO_TLS, type TlsCredentials } from '../env/network/tls-credentials.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../env/network/transport.ts';
import { type TlsFiles, namesOf, parseTls } from './config/tls-files.ts';

/** Matches the error codes of the TLS alerts with which a server refuses a client's certificate. */
const CLIENT_REFUSED = /_ALERT_(BAD_CERTIFICATE|CERTIFICATE_\w+|UNKNOWN_CA)$/;

/** What a message tells the user to do after a failed handshake. */
export interface TlsAdvice {
  readonly unknownCa: string;
  readonly clientRefused: string;
}

export class ServiceTransport implements Transport {
  readonly #advice: TlsAdvice;
  readonly #tlsFiles: TlsFiles;
  readonly #files: readonly CredentialFile[];
  readonly #transport: Transport;
  #texts = new Map<string, string>();
  #credentials: TlsCredentials = NO_TLS;

  constructor({ clock, disk }: Pick<Environment, 'clock' | 'disk'>, tlsFiles: TlsFiles, advice: TlsAdvice) {
    this.#advice = advice;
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
      if (!(error instanceof TransportError)) throw error;
      const { cause, mayHaveArrived } = error;
      const reason = certificateProblemOf(cause, this.#advice);
      if (reason === undefined) throw error;
      throw new TransportError(`${baseUrl}: ${reason}`, { cause, mayHaveArrived, involvesTls: true });
    }
  }

  close(): Promise<void> {
    return this.#transport.close();
  }
}

/** Explains a failed handshake. Returns undefined for any other failure. */
function certificateProblemOf(cause: unknown, advice: TlsAdvice): string | undefined {
  if (isUnknownCa(cause)) {
    return `no trusted CA has signed its certificate; ${advice.unknownCa}`;
  }
  if (CLIENT_REFUSED.test((cause as NodeJS.ErrnoException | undefined)?.code ?? '')) {
    return `it demands a client certificate that it trusts; ${advice.clientRefused}`;
  }
  return undefined;
}
