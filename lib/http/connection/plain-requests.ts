/** Explains to a client, and in the log, that a request in plain HTTP has reached a port that speaks HTTPS. */
import type { Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import { problemAsHttp } from '../answer/problem.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';

const LOG_INTERVAL_MS = 60_000;
const USER_AGENT = /\r\nuser-agent:[ \t]*([^\r]*)/i;
/** JavaScript runtimes send these agents when Shiplog's client uses their `fetch`. */
const RUNTIME_AGENT = /^(node|undici|Bun|Deno)\b/;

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
    if (mayBeOwnProgram(firstBytes)) return undefined;
    return problemAsHttp(
      new ShiplogError('bad-request', 'this port speaks TLS, not plain HTTP: begin the URL with https://'),
    );
  }
}

/**
 * Shiplog's client, commands and nodes recognize a TLS port by a connection that closes without a response.
 * They then name the cause themselves and try their other URLs, whereas a 400 would end the call. They send
 * no User-Agent of their own, but a replica forwards that of its client.
 */
function mayBeOwnProgram(firstBytes: Buffer): boolean {
  const head = firstBytes.toString('latin1');
  const agent = USER_AGENT.exec(head)?.[1];
  return agent === undefined || RUNTIME_AGENT.test(agent) || head.includes(`\r\n${FORWARDED_HEADER}:`);
}
