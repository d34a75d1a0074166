/**
 * Closes a connection after responding to a request that has not fully arrived.
 *
 * Closing a socket that has unread input causes a TCP reset, and the client may then lose the response. So
 * the server closes in stages (RFC 9112, 9.6):
 * - It sends the response and closes its sending side.
 * - It reads and discards input for a while, including any pipelined requests.
 * - It closes the socket.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

import type { Clock } from '../../env/time/clock.ts';

export interface Lingering {
  readonly clock: Clock;
  /** How long the server keeps reading and discarding the body of a request that it has already answered. */
  readonly lingerMs: number;
}

/** Sends `body` with the status and headers that `res` has, and ends the connection. */
export function answerAndClose(
  res: ServerResponse,
  body: string | Buffer,
  { clock, lingerMs }: Lingering,
): void {
  const {
    req,
    req: { socket },
  } = res;
  res.setHeader('Connection', 'close');
  res.setHeader('Content-Length', Buffer.byteLength(body));
  res.flushHeaders();
  if (body.length > 0) res.write(body);
  socket.end();
  destroyAfter(socket, clock, lingerMs);
  if (req.readableEnded) socket.destroySoon();
  req.once('end', () => socket.destroySoon());
  req.resume();
}

/**
 * Discards the rest of a request that is already answered, so that the connection can be reused. If the
 * request does not end within `lingerMs`, the connection is destroyed.
 */
export function drainAfter(req: IncomingMessage, { clock, lingerMs }: Lingering): void {
  const { socket } = req;
  const timer = clock.setTimer(lingerMs, () => socket.destroy());
  req.once('end', () => timer.cancel());
  req.once('close', () => timer.cancel());
  req.resume();
}

/** Destroys a connection unless it closes within `delayMs`. */
export function destroyAfter(socket: Socket, clock: Clock, delayMs: number): void {
  const timer = clock.setTimer(delayMs, () => socket.destroy());
  socket.once('close', () => timer.cancel());
}
