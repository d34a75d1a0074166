/** What a process needs to encrypt its connections, in PEM. */
export interface TlsCredentials {
  /** The certificate and key that this process presents to clients, and to servers that ask for one. */
  readonly identity: TlsIdentity | undefined;
  /** The CAs that are trusted for server certificates, in addition to the system's. */
  readonly serverCas: string | undefined;
  /** The CAs that are trusted for client certificates. If undefined, clients are not asked for one. */
  readonly clientCas: string | undefined;
}

export interface TlsIdentity {
  /** The certificate, followed by the intermediate certificates up to its CA. */
  readonly certificates: string;
  readonly key: string;
}

export const NO_TLS: TlsCredentials = { identity: undefined, serverCas: undefined, clientCas: undefined };
