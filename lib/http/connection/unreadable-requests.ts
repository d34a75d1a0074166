/**
 * What Node can't read as a request: bytes that are no HTTP, and heads that are too large, or late. A
 * connection that brings such a thing is told so once, and ends.
 */
import type { Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Timer } from '../../env/time/clock.ts';
import type { InFlightRequests } from './in-flight-requests.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import { problemAsHttp } from '../answer/problem.ts';
import { destroyAfter } from './lingering-close.ts';
import type { ListenerLimits } from './listener.ts';

export interface UnreadableRequestsOptions {
  readonly inFlight: InFlightRequests;
  readonly pacedClock: PacedClock;
  readonly limits: ListenerLimits;
}

/** Long enough for the answer to be read. */
const LINGER_MS = 1_000;

export class UnreadableRequests {
  readonly #options: UnreadableRequestsOptions;
  readonly #refused = new WeakSet<Socket>();
  /** Until the head is there that took its time while nobody read it. */
  readonly #lateHeads = new WeakMap<Socket, Timer>();

  constructor(options: UnreadableRequestsOptions) {
    this.#options = options;
  }

  /** A head has come as a whole. */
  noteHead(socket: Socket): void {
    this.#lateHeads.get(socket)?.cancel();
  }

  /** @param error as Node's server reports it. */
  refuse(error: NodeJS.ErrnoException, socket: Socket): void {
    if (this.#refused.has(socket)) return;
    if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && socket.isPaused()) {
      this.#giveTimeAnew(error, socket);
      return;
    }
    this.#refused.add(socket);
    const { inFlight, pacedClock } = this.#options;
    // The last answer does not depend on what comes behind its request, but on the rest of the request
    // itself.
    if (inFlight.isGivenUp(socket) && inFlight.over(socket).every((res) => res.req.complete)) return;
    inFlight.giveUp(socket);
    // Node looks for heads that are late once in a second, and tells of all that it finds.
    if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') pacedClock.inTurn(() => this.#answer(error, socket));
    else this.#answer(error, socket);
  }

  /** No head is late of which this node did not read the rest. Node tells of it only once. */
  #giveTimeAnew(error: NodeJS.ErrnoException, socket: Socket): void {
    const { pacedClock, limits } = this.#options;
    socket.once('resume', () => {
      const timer = pacedClock.setTimer(limits.headersTimeoutMs, () => this.refuse(error, socket));
      if (!this.#lateHeads.has(socket)) socket.once('close', () => this.#lateHeads.get(socket)?.cancel());
      this.#lateHeads.set(socket, timer);
    });
  }

  /** In its turn: an answer must never be taken for that of an earlier request. */
  #answer(error: NodeJS.ErrnoException, socket: Socket): void {
    if (error.code === 'ECONNRESET' || socket.bytesRead === 0) {
      // Gone, or one that connected and never said a word: nothing to answer.
      socket.destroy();
      return;
    }
    if (!socket.writable) {
      // Has its last answer already (see lingering-close), and time to read it.
      destroyAfter(socket, this.#options.pacedClock, LINGER_MS);
      return;
    }
    const { inFlight, limits } = this.#options;
    const earlier = inFlight.over(socket).filter((res) => res.req.complete);
    const answer = (): void => {
      if (!socket.writable || inFlight.over(socket).some((res) => res.headersSent && !res.writableFinished)) {
        socket.destroy();
        return;
      }
      socket.end(problemAsHttp(problemWith(error, limits)));
      destroyAfter(socket, this.#options.pacedClock, LINGER_MS);
    };
    let left = earlier.length;
    if (left === 0) answer();
    for (const res of earlier) {
      res.once('finish', () => {
        left -= 1;
        if (left === 0) answer();
      });
    }
  }
}

function problemWith(error: NodeJS.ErrnoException, limits: ListenerLimits): ShiplogError {
  switch (error.code) {
    case 'HPE_HEADER_OVERFLOW':
      return new ShiplogError(
        'head-too-large',
        `the request line and headers take more than ${limits.headBytesMax} bytes together, ` +
          `or there are more than ${LIMITS.requestHeadersMax} headers`,
      );
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return new ShiplogError(
        'head-timeout',
        `the head of the request was not complete after ${limits.headersTimeoutMs} ms`,
      );
    default:
      return new ShiplogError(
        'bad-request',
        `this is not valid HTTP/1.1: ${(error as { reason?: string }).reason ?? error.message}`,
      );
  }
}
