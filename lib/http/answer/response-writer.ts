import type { ServerResponse } from 'node:http';

import { KIB } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

/**
 * Of an answer that grows while its client reads it: nginx and others would hold it back until they have some
 * kilobytes.
 */
export const UNBUFFERED = { 'X-Accel-Buffering': 'no' } as const;

const SLICE_BYTES = 256 * KIB;

/** A client that takes nothing of a slice for so long is dropped. */
export interface StallBound {
  readonly clock: Clock;
  readonly stallMs: number;
}

/**
 * Writes a response as fast as its client takes it, and waits until the kernel has taken each slice: whatever
 * a client does or fails to do, one slice is all that waits for it in this process. (`write` returning true
 * only says that Node's own buffer has room.)
 */
export class ResponseWriter {
  readonly #res: ServerResponse;
  readonly #bound: StallBound | undefined;
  #wake: () => void = () => {};

  /** @param bound undefined for those who have rules of their own */
  constructor(res: ServerResponse, bound?: StallBound) {
    this.#res = res;
    this.#bound = bound;
    res.once('close', () => this.#wake());
  }

  /** Resolves to false once the connection is gone. */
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
