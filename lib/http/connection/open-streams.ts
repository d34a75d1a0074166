import type { IncomingMessage, ServerResponse } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { ClientGoneError } from '../request/request-chunks.ts';

/**
 * The answers that have no end of their own. The listener finishes everything else before it asks these to
 * end; each hears of that, and of a client that left, by the signal it was given. Its reason is what a
 * request fails with that has no answer yet.
 */
export class OpenStreams {
  /** Told of each that is opened: whoever waits for all other answers need not wait for this one any more. */
  onOpened: () => void = () => {};
  /** Those over which clients' writes come end with the requests, while the node still takes writes. */
  readonly #open = new Map<
    ServerResponse,
    { readonly controller: AbortController; readonly hasWrites: boolean }
  >();
  #areWritesEnded = false;
  #ended = false;
  #isAllowed: (request: IncomingMessage) => boolean = () => true;

  has(res: ServerResponse): boolean {
    return this.#open.has(res);
  }

  responses(): readonly ServerResponse[] {
    return [...this.#open.keys()];
  }

  /** True where it has work to finish before the node stops. */
  hasWrites(res: ServerResponse): boolean {
    return this.#open.get(res)?.hasWrites === true;
  }

  /** Counts `res` as a stream until its connection is done with it. */
  open(res: ServerResponse, { hasWrites = false }: { readonly hasWrites?: boolean } = {}): AbortSignal {
    const controller = new AbortController();
    // It may have waited for a position since it was let in.
    if (!this.#isAllowed(res.req)) res.destroy();
    // Its `close` has been: nothing would take it from the list.
    if (res.destroyed) {
      controller.abort(new ClientGoneError());
      return controller.signal;
    }
    this.#open.set(res, { controller, hasWrites });
    res.once('close', () => {
      this.#open.delete(res);
      controller.abort(new ClientGoneError());
    });
    if (this.#ended || (hasWrites && this.#areWritesEnded)) controller.abort(stopping());
    this.onOpened();
    return controller.signal;
  }

  /** Breaks off those whose requests are not allowed any more, also where they are opened later. */
  cutUnless(isAllowed: (request: IncomingMessage) => boolean): void {
    this.#isAllowed = isAllowed;
    for (const res of this.responses()) if (!isAllowed(res.req)) res.destroy();
  }

  /** Asks those over which writes come to take no more of them, and to end when all are answered. */
  endWrites(): void {
    this.#areWritesEnded = true;
    for (const { controller, hasWrites } of this.#open.values()) if (hasWrites) controller.abort(stopping());
  }

  /** Asks all streams to end, those that are opened later too. */
  end(): void {
    this.#ended = true;
    for (const { controller } of this.#open.values()) controller.abort(stopping());
  }
}

function stopping(): ShiplogError {
  return new ShiplogError('stopping', 'this node is stopping; ask another one');
}
