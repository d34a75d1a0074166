import type { ServerResponse } from 'node:http';

import { KIB } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

/** This header stops nginx and similar proxies from buffering a streamed response. */
export const UNBUFFERED = { 'X-Accel-Buffering': 'no' } as const;

const SLICE_BYTES = 256 * KIB;

/** A client is disconnected if it takes longer than `stallMs` to read one slice of a response. */
export interface StallBound {
  readonly clock: Clock;
  readonly stallMs: number;
}

/**
 * Writes a response as fast as its client reads. It waits until the kernel has accepted each slice, so at most one
 * is buffered here. The result of `res.write` would only say whether Node.js's buffer is full.
 */
export class ResponseWriter {
  readonly #res: ServerResponse;
  readonly #bound: StallBound | undefined;
  #wake: () => void = () => {};

  /** @param bound the timeout for a client that stops reading. Omit it if the caller has its own timeout. */
  constructor(res: ServerResponse, bound?: StallBound) {
    this.#res = res;
    this.#bound = bound;
    res.once('close', () => this.#wake());
  }

  /** Writes the bytes. Resolves to false if the connection has closed. */
  async write(bytes: Uint8Array): Promise<boolean> {
    for (let offset = 0; offset < bytes.length && !this.#res.destroyed; offset += SLICE_BYTES) {
      const timer: Timer | undefined = this.#bound?.clock.setTimer(this.#bound.stallMs, () =>
        this.#res.destroy(),
      );
      await this.#writeSlice(bytes.subarray(offset, offset + SLICE_BYTES));
      timer?.cancel();
    }
    return !this.#res.destroyed;
  }

  #writeSlice(slice: Uint8Array): Promise<void> {
    if (!this.#res.headersSent && !this.#res.hasHeader('Content-Length')) {
      this.#res.setHeaders(new Map(Object.entries(UNBUFFERED)));
    }
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#res.write(slice, () => resolve());
    });
  }
}
