/**
 * Handles input that Node.js cannot parse as a request: invalid HTTP, and heads that are too large or too
 * slow. The client gets one error response, and then the connection closes.
 */
import type { Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Timer } from '../../env/time/clock.ts';
import type { InFlightRequests } from './in-flight-requests.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import { problemAsHttp } from '../answer/problem.ts';
import { destroyAfter } from './lingering-close.ts';
import type { ListenerLimits } from './listener-limits.ts';

export interface UnreadableRequestsOptions {
  readonly inFlight: InFlightRequests;
  readonly pacedClock: PacedClock;
  readonly limits: ListenerLimits;
}

/** How long the connection stays open so that the client can read the error response. */
const LINGER_MS = 1_000;

export class UnreadableRequests {
  readonly #options: UnreadableRequestsOptions;
  readonly #refused = new WeakSet<Socket>();
  /** The timers that `#extendDeadline` has set. */
  readonly #lateHeads = new WeakMap<Socket, Timer>();

  constructor(options: UnreadableRequestsOptions) {
    this.#options = options;
  }

  /** Call this when a head has fully arrived. It ends any extra time. */
  noteHead(socket: Socket): void {
    this.#lateHeads.get(socket)?.cancel();
  }

  /** Handles a `clientError` event of the node:http server. */
  refuse(error: NodeJS.ErrnoException, socket: Socket): void {
    if (this.#refused.has(socket)) return;
    if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && socket.isPaused()) {
      this.#extendDeadline(error, socket);
      return;
    }
    this.#refused.add(socket);
    const { inFlight, pacedClock } = this.#options;
    // The invalid bytes follow the last request that this connection will answer.
    if (inFlight.isGivenUp(socket) && inFlight.over(socket).every((res) => res.req.complete)) return;
    inFlight.giveUp(socket);
    // Node.js reports timeouts in a batch, once a second. One a turn does not delay other clients.
    if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') pacedClock.inTurn(() => this.#answer(error, socket));
    else this.#answer(error, socket);
  }

  /**
   * Starts a head's timeout over when the socket resumes, if it ran out while this server had paused the socket.
   * That takes a timer, because Node.js reports a head's timeout only once.
   */
  #extendDeadline(error: NodeJS.ErrnoException, socket: Socket): void {
    const { pacedClock, limits } = this.#options;
    socket.once('resume', () => {
      const timer = pacedClock.setTimer(limits.headersTimeoutMs, () => this.refuse(error, socket));
      if (!this.#lateHeads.has(socket)) socket.once('close', () => this.#lateHeads.get(socket)?.cancel());
      this.#lateHeads.set(socket, timer);
    });
  }

  /** The error follows all earlier responses, or the client would attribute it to an earlier request. */
  #answer(error: NodeJS.ErrnoException, socket: Socket): void {
    if (error.code === 'ECONNRESET' || socket.bytesRead === 0) {
      // The client has left or never sent a byte, so there is nothing to answer.
      socket.destroy();
      return;
    }
    if (!socket.writable) {
      // The sending side is closed, so no error can leave. Give the client time to read the previous response.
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
