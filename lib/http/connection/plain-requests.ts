/** Explains to a client, and in the log, that a request in plain HTTP has reached a port that speaks HTTPS. */
import type { Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import { problemAsHttp } from '../answer/problem.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';

const LOG_INTERVAL_MS = 60_000;

/** An HTTP method begins with a capital letter, and no TLS record does. */
export function beginsPlainRequest(firstBytes: Buffer): boolean {
  return /[A-Z]/.test(firstBytes.toString('latin1', 0, 1));
}

export class PlainRequests {
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(options: { readonly clock: Clock; readonly logger: Logger }) {
    this.#options = options;
  }

  /** Logs the mistake at most once a minute. Returns the response, or undefined if the client gets none. */
  refuse(firstBytes: Buffer, socket: Socket): string | undefined {
    const { clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#loggedMs >= LOG_INTERVAL_MS) {
      this.#loggedMs = nowMs;
      logger.warn('a client sent plain HTTP, but this port speaks TLS: its URL has to begin with https://', {
        address: socket.remoteAddress,
      });
    }
    // A replica would pass a refusal on to its client, whose own URL is right.
    if (firstBytes.includes(`\r\n${FORWARDED_HEADER}:`)) return undefined;
    const message = 'this port speaks TLS, not plain HTTP: begin the URL with https://';
    return problemAsHttp(new ShiplogError('bad-request', message, { extra: { expectsTls: true } }));
  }
}
