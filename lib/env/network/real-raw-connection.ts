import { type Socket, connect } from 'node:net';
import { type SecureContext, connect as connectSecurely } from 'node:tls';
import { assert } from '../../base/errors.ts';
import type { Clock } from '../time/clock.ts';
import type { RawConnect, RawConnection, RawHandlers } from './raw-connection.ts';
import { contextOf, reasonOf, serverNameOf } from './tls-client.ts';
import { NO_TLS, type TlsCredentials } from './tls-credentials.ts';
import { TransportError } from './transport.ts';

const CONNECT_TIMEOUT_MS = 3_000;
const READ_BUFFER_BYTES = 16 * 1024;

/**
 * @param tls is called for the first https:// connection, and its result is reused. It may throw. By default
 *   only the system's CAs are trusted.
 */
export function realRawConnect(clock: Clock, tls: () => TlsCredentials = () => NO_TLS): RawConnect {
  let context: SecureContext | undefined;
  return async (baseUrl, handlers) => {
    const isSecure = baseUrl.startsWith('https:');
    assert(isSecure || baseUrl.startsWith('http:'), `expected http:// or https:// instead of ${baseUrl}`);
    if (isSecure) context ??= contextOf(tls());
    const connection = new RealRawConnection(baseUrl, handlers, isSecure ? context : undefined);
    const timer = clock.setTimer(CONNECT_TIMEOUT_MS, () =>
      connection.abort(new Error(`no connection within ${CONNECT_TIMEOUT_MS} ms`)),
    );
    try {
      await connection.opened;
    } catch (error) {
      throw new TransportError(`${baseUrl}: ${reasonOf(error)}`, {
        cause: error,
        mayHaveArrived: false,
        involvesTls: isSecure,
      });
    } finally {
      timer.cancel();
    }
    return connection;
  };
}

class RealRawConnection implements RawConnection {
  readonly opened: Promise<void>;
  readonly #socket: Socket;
  readonly #opening = Promise.withResolvers<void>();
  #isClosed = false;

  /** @param context the TLS context, or undefined for a plain TCP connection. */
  constructor(baseUrl: string, { onBytes, onLost }: RawHandlers, context: SecureContext | undefined) {
    const url = new URL(baseUrl);
    // The socket API does not accept the brackets around an IPv6 address.
    const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
    this.opened = this.#opening.promise;
    const options = {
      host,
      port: url.port === '' ? (context === undefined ? 80 : 443) : Number(url.port),
      noDelay: true,
      // A new buffer for each read would cause most of the garbage collection.
      onread: {
        buffer: Buffer.allocUnsafeSlow(READ_BUFFER_BYTES),
        callback: (byteCount: number, buffer: Uint8Array): boolean => {
          if (!this.#isClosed) onBytes((buffer as Buffer).subarray(0, byteCount));
          return true;
        },
      },
    };
    this.#socket =
      context === undefined
        ? connect(options)
        : connectSecurely({ ...options, servername: serverNameOf(host), secureContext: context });
    let failure: Error | undefined;
    // With TLS, send nothing until the server's certificate has been verified.
    this.#socket.once(context === undefined ? 'connect' : 'secureConnect', () => this.#opening.resolve());
    this.#socket.on('error', (error) => (failure = error));
    this.#socket.once('close', () => {
      const reason = failure ?? new Error('the connection was closed');
      this.#opening.reject(reason);
      if (!this.#isClosed) onLost(reason);
    });
    // A caller that closes early never awaits `opened`, so avoid an unhandled rejection.
    this.opened.catch(() => {});
  }

  write(buffers: readonly Uint8Array[]): void {
    const socket = this.#socket;
    if (buffers.length === 1) {
      socket.write(buffers[0]!);
      return;
    }
    socket.cork();
    for (const buffer of buffers) socket.write(buffer);
    socket.uncork();
  }

  close(): void {
    this.#isClosed = true;
    this.#socket.destroy();
  }

  abort(reason: Error): void {
    this.#opening.reject(reason);
    this.close();
  }
}
