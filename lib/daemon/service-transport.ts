/**
 * The connections to an outside service: an arbiter, or the bucket of an archive. They are separate from those
 * between nodes, so that the service's CA can't vouch for a node. The certificates are read again for each
 * request, so replacing them takes no restart. Only these connections can go through a proxy.
 */
import { isDeepStrictEqual } from 'node:util';
import { CredentialFile } from '../env/disk/credential-file.ts';
import type { Environment } from '../env/environment.ts';
import { PROXY_SWITCH, chosenProxy, proxyCovers, tunnelAgent } from '../env/network/https-proxy.ts';
import { RealTransport } from '../env/network/real-transport.ts';
import { isUnknownCa } from '../env/network/tls-client.ts';
import { NO_TLS, type TlsCredentials } from '../env/network/tls-credentials.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../env/network/transport.ts';
import type { Variables } from '../env/variables.ts';
import { type TlsFiles, namesOf, parseTls } from '../config/tls-files.ts';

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
  readonly #variables: Variables;
  readonly #direct: Transport;
  readonly #proxy: { readonly origin: string; readonly transport: Transport } | undefined;
  #texts = new Map<string, string>();
  #credentials: TlsCredentials = NO_TLS;

  /** @throws ShiplogError `bad-config` if the variables for a proxy are malformed. */
  constructor(
    { clock, disk }: Pick<Environment, 'clock' | 'disk'>,
    tlsFiles: TlsFiles,
    advice: TlsAdvice,
    variables: Variables,
  ) {
    this.#advice = advice;
    this.#tlsFiles = tlsFiles;
    this.#files = [...new Set(namesOf(tlsFiles))].map((path) => new CredentialFile(disk, path));
    this.#variables = variables;
    const options = { clock, tls: () => this.#credentials };
    this.#direct = new RealTransport(options);
    const proxy = chosenProxy(variables);
    this.#proxy = proxy && {
      origin: proxy.origin,
      transport: new RealTransport({
        ...options,
        createSecureAgent: (settings, timeoutMs) => tunnelAgent(proxy, clock, settings, timeoutMs),
      }),
    };
  }

  get credentials(): TlsCredentials {
    return this.#credentials;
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
    const isCovered = proxyCovers(this.#variables, baseUrl);
    const proxy = isCovered ? this.#proxy : undefined;
    try {
      return await (proxy?.transport ?? this.#direct).request(baseUrl, request);
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      const { cause, mayHaveArrived } = error;
      const reason = certificateProblemOf(cause, this.#advice);
      const details = { cause, mayHaveArrived, involvesTls: true };
      if (reason !== undefined) throw new TransportError(`${baseUrl}: ${reason}`, details);
      if (!isCovered) throw error;
      const route =
        proxy === undefined
          ? `HTTPS_PROXY is used only with ${PROXY_SWITCH}=true`
          : `through the proxy ${proxy.origin}`;
      // Some versions of Node.js quote the proxy's URL with its password.
      throw new TransportError(`${error.message.replaceAll(/\/\/[^\s/]*@/g, '//')} (${route})`, details);
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#direct.close(), this.#proxy?.transport.close()]);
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
