/**
 * Looks at a connection's first bytes before OpenSSL does, so that a client without TLS can get an explanation
 * in its own protocol. The later bytes of a TLS connection do not pass through here.
 */
import type { Socket } from 'node:net';
import type { Clock } from '../time/clock.ts';

export interface PlainClientOptions {
  readonly clock: Pick<Clock, 'setTimer'>;
  /** A connection is destroyed after this time, unless it has been passed to `onTls`. */
  readonly timeoutMs: number;
  readonly isPlain: (firstBytes: Buffer) => boolean;
  /** Returns the reply to a client without TLS, or undefined to close its connection without one. */
  readonly onPlain: (firstBytes: Buffer, socket: Socket) => string | undefined;
  /** Takes over the socket, whose first bytes are unread again. */
  readonly onTls: (socket: Socket) => void;
}

export function detectPlainClient(socket: Socket, options: PlainClientOptions): void {
  const { clock, timeoutMs, isPlain, onPlain, onTls } = options;
  const timer = clock.setTimer(timeoutMs, () => socket.destroy());
  socket.once('close', () => timer.cancel());
  socket.on('error', () => socket.destroy());
  socket.once('readable', () => {
    const bytes = socket.read() as Buffer | null;
    if (bytes === null) {
      socket.destroy();
    } else if (isPlain(bytes)) {
      const reply = onPlain(bytes, socket);
      // The socket reads on, because unread input would cause a reset that can cost the client its reply.
      if (reply === undefined) socket.destroy();
      else socket.end(reply).resume();
    } else {
      timer.cancel();
      socket.unshift(bytes);
      onTls(socket);
    }
  });
}
