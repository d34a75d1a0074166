/** Runs the server's side of the TLS handshake on accepted sockets, and tells a client without TLS so. */
import type { Socket } from 'node:net';
import { type Server, createServer } from 'node:tls';
import type { Clock } from '../time/clock.ts';
import { detectPlainClient } from './detect-plain-client.ts';
import type { TlsIdentity } from './tls-credentials.ts';

export interface TlsAcceptorOptions {
  readonly clock: Clock;
  readonly identity: TlsIdentity;
  /** A client without TLS gets this text before its connection is closed. */
  readonly plainReply: string;
  readonly onSecure: (socket: Socket) => void;
  readonly onPlain: () => void;
  readonly onFailure: (reason: string) => void;
}

const HANDSHAKE_RECORD = 0x16;
/** A client has this long for its first byte, and as long again for the handshake. */
const TIMEOUT_MS = 5_000;

export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  readonly #server: Server;

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
    this.#server = createServer({ handshakeTimeout: TIMEOUT_MS }, options.onSecure);
    this.#server.on('tlsClientError', (error: Error & { reason?: string }, socket) => {
      options.onFailure(error.reason ?? error.message);
      socket.destroy();
    });
    this.useIdentity(options.identity);
  }

  /** Replaces the certificate. Open connections keep the old one. */
  useIdentity({ certificates, key }: TlsIdentity): void {
    this.#server.setSecureContext({ cert: certificates, key });
  }

  accept(socket: Socket): void {
    const { clock, plainReply, onPlain } = this.#options;
    detectPlainClient(socket, {
      clock,
      timeoutMs: TIMEOUT_MS,
      isPlain: (firstBytes) => firstBytes[0] !== HANDSHAKE_RECORD,
      onPlain: () => {
        onPlain();
        return plainReply;
      },
      onTls: () => this.#server.emit('connection', socket),
    });
  }
}
