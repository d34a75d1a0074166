/**
 * A request body, pulled chunk by chunk: while nobody asks, the socket is paused and the client has to wait.
 */
import type { IncomingMessage } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';

export interface RequestChunksOptions {
  readonly clock: Clock;
  /** While it is waited for, the body has to end in such a period, or to bring `progressBytesMin`. */
  readonly idleMs: number;
  readonly progressBytesMin?: number;
}

/** Below this, a body does not arrive but dribbles. */
const PROGRESS_BYTES_MIN = 1 * KIB;

/** Thrown where the client left before its body was here: there is nobody to answer. */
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
   * Undefined at the end.
   * @throws ClientGoneError, ShiplogError `body-timeout`, or what `stop` was called with.
   */
  async next(): Promise<Buffer | undefined> {
    while (this.#queue.length === 0 && !this.#hasEnded && this.#failure === undefined) await this.#more();
    const chunk = this.#queue.shift();
    if (chunk !== undefined) return chunk;
    if (this.#failure !== undefined) throw this.#failure;
    return undefined;
  }

  /** Reads no more, and says so to who waits. What the client still sends is somebody else's business. */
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
    const timer = this.#clock.setTimer(Math.max(0, this.#idleMs - this.#waitedMs), () => {
      this.#failure ??= new ShiplogError(
        'body-timeout',
        `the body brought ${this.#bytesSince} bytes within ${this.#idleMs} ms, ` +
          `expected at least ${this.#progressBytesMin} or its end`,
      );
      this.#wake();
    });
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      this.#req.resume();
    });
    timer.cancel();
    this.#waitedMs += this.#clock.monotonicMs() - begunMs;
    if (this.#bytesSince < this.#progressBytesMin) return;
    this.#waitedMs = 0;
    this.#bytesSince = 0;
  }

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
