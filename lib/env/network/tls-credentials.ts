/** What a process needs to encrypt its connections, in PEM. */
export interface TlsCredentials {
  /** What it shows: to clients, and to servers that ask for it. */
  readonly identity: TlsIdentity | undefined;
  /** The CAs that it believes servers by, beside the system's. */
  readonly serverCas: string | undefined;
  /** The CAs that it believes clients by; without any, no client is asked for a certificate. */
  readonly clientCas: string | undefined;
}

export interface TlsIdentity {
  /** The certificate, then those between it and its CA. */
  readonly certificates: string;
  readonly key: string;
}

export const NO_TLS: TlsCredentials = { identity: undefined, serverCas: undefined, clientCas: undefined };
