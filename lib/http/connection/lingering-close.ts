/**
 * Closes a connection after responding to a request that has not fully arrived. Unread input would cause a TCP
 * reset, and the client might lose the response. So the server closes its sending side, discards all input for a
 * while, and only then closes the socket (RFC 9112, 9.6).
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

/** Discards the rest of an answered request to reuse its connection, but destroys that after `lingerMs`. */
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
