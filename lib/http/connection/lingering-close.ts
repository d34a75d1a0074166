/**
 * Answers that come before the end of the request. To close a socket that still holds unread bytes makes the
 * kernel send a reset, and a reset makes the client's kernel throw away an answer that was not read yet. So:
 * answer, close our half, read on for a while and drop what comes, then close (RFC 9112, 9.6). Requests that
 * follow over such a connection wait for that answer's end, which is the connection's.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

import type { Clock } from '../../env/time/clock.ts';

export interface Lingering {
  readonly clock: Clock;
  /** How long the rest of a refused body is read and dropped. */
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
 * For an answer that is complete: gives the rest of the request a while to end, so that the connection can be
 * used again, then drops it.
 */
export function drainAfter(req: IncomingMessage, { clock, lingerMs }: Lingering): void {
  const { socket } = req;
  const timer = clock.setTimer(lingerMs, () => socket.destroy());
  req.once('end', () => timer.cancel());
  req.once('close', () => timer.cancel());
  req.resume();
}

/** Destroys a connection that has not closed by then. */
export function destroyAfter(socket: Socket, clock: Clock, delayMs: number): void {
  const timer = clock.setTimer(delayMs, () => socket.destroy());
  socket.once('close', () => timer.cancel());
}
