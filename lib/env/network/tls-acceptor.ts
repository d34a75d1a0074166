/**
 * Runs the server's side of the TLS handshake on accepted sockets. It looks at the first byte before OpenSSL
 * does, so that a client without TLS can get an explanation in its own protocol.
 */
import type { Socket } from 'node:net';
import { type Server, createServer } from 'node:tls';
import type { Clock } from '../time/clock.ts';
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
    const timer = clock.setTimer(TIMEOUT_MS, () => socket.destroy());
    socket.once('close', () => timer.cancel());
    socket.on('error', () => socket.destroy());
    socket.once('readable', () => {
      const bytes = socket.read() as Buffer | null;
      if (bytes === null) {
        socket.destroy();
      } else if (bytes[0] === HANDSHAKE_RECORD) {
        timer.cancel();
        socket.unshift(bytes);
        this.#server.emit('connection', socket);
      } else {
        onPlain();
        socket.end(plainReply).resume();
      }
    });
  }
}
