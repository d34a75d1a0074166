/**
 * Reads a request body chunk by chunk. The socket is paused until the caller asks for the next chunk, so a
 * client can't send faster than the server consumes.
 */
import type { IncomingMessage } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

export interface RequestChunksOptions {
  readonly clock: Clock;
  /**
   * The time that the client has to send the next `progressBytesMin` bytes, or to finish the body. Only time
   * spent waiting for the client counts.
   */
  readonly idleMs: number;
  readonly progressBytesMin?: number;
}

/** The client must send at least this many bytes of the body in each period of `idleMs`. */
const PROGRESS_BYTES_MIN = 1 * KIB;

/** Thrown if the client disconnects before its request is complete. No response can be sent. */
export class ClientGoneError extends Error {
  constructor() {
    super('the client closed the connection before its request was complete');
    this.name = 'ClientGoneError';
  }
}

export class RequestChunks {
  readonly #req: IncomingMessage;
  readonly #clock: Clock;
  readonly #idleMs: number;
  readonly #progressBytesMin: number;
  readonly #queue: Buffer[] = [];
  #hasEnded = false;
  #failure: Error | undefined;
  #wake: () => void = () => {};
  #timer: Timer | undefined;
  #waitedMs = 0;
  #bytesSince = 0;

  constructor(req: IncomingMessage, { clock, idleMs, progressBytesMin = 0 }: RequestChunksOptions) {
    this.#req = req;
    this.#clock = clock;
    this.#idleMs = idleMs;
    this.#progressBytesMin = Math.max(PROGRESS_BYTES_MIN, progressBytesMin);
    req.pause();
    req.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose).on('error', this.#onClose);
  }

  /**
   * Returns the next chunk, or undefined at the end of the body.
   * @throws ClientGoneError, ShiplogError `body-timeout`, or the reason given to `stop`.
   */
  async next(): Promise<Buffer | undefined> {
    while (this.#queue.length === 0 && !this.#hasEnded && this.#failure === undefined) await this.#more();
    const chunk = this.#queue.shift();
    if (chunk !== undefined) return chunk;
    if (this.#failure !== undefined) throw this.#failure;
    return undefined;
  }

  /**
   * Stops reading, and makes a pending `next` throw `reason`. The caller has to deal with the rest of the
   * body.
   */
  stop(reason: Error): void {
    this.#failure ??= reason;
    this.#queue.length = 0;
    this.#req
      .off('data', this.#onData)
      .off('end', this.#onEnd)
      .off('close', this.#onClose)
      .off('error', this.#onClose);
    this.#req.pause();
    this.#wake();
  }

  async #more(): Promise<void> {
    const begunMs = this.#clock.monotonicMs();
    this.#timer ??= this.#clock.setTimer(this.#idleMs - this.#waitedMs, this.#onTimeout);
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      this.#req.resume();
    });
    this.#waitedMs += this.#clock.monotonicMs() - begunMs;
    if (this.#bytesSince >= this.#progressBytesMin) {
      this.#waitedMs = 0;
      this.#bytesSince = 0;
    }
    // An overdue timer stays set. A busy server fires timers late, so a client could otherwise put the
    // timeout off for ever, with one byte each time.
    if (this.#waitedMs >= this.#idleMs) return;
    this.#timer.cancel();
    this.#timer = undefined;
  }

  readonly #onTimeout = (): void => {
    if (this.#hasEnded) return;
    this.#failure ??= new ShiplogError(
      'body-timeout',
      `the body brought ${this.#bytesSince} bytes within ${this.#idleMs} ms, ` +
        `expected at least ${this.#progressBytesMin} or its end`,
    );
    this.#wake();
  };

  readonly #onData = (chunk: Buffer): void => {
    this.#queue.push(chunk);
    this.#bytesSince += chunk.length;
    this.#req.pause();
    this.#wake();
  };

  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    this.#wake();
  };

  readonly #onClose = (): void => {
    if (!this.#hasEnded) this.#failure ??= new ClientGoneError();
    this.#wake();
  };
}
