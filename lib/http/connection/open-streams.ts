import type { IncomingMessage, ServerResponse } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { ClientGoneError } from '../request/request-chunks.ts';

/**
 * Tracks streaming responses, which do not end by themselves. At shutdown, the listener ends them after it
 * has finished all other requests.
 *
 * Each stream gets a signal that aborts at shutdown or when the client leaves. A stream that is aborted
 * before it has sent anything fails with the signal's reason.
 */
export class OpenStreams {
  /** Called when a response becomes a stream, because a shutdown waits only for ordinary responses. */
  onOpened: () => void = () => {};
  /** Shutdown first ends the streams with `hasWrites`, while the node can still execute their writes. */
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

  /** Returns whether the stream carries writes, which have to finish before the node stops. */
  hasWrites(res: ServerResponse): boolean {
    return this.#open.get(res)?.hasWrites === true;
  }

  /** Registers `res` as an open stream. Returns a signal that aborts when the stream should end. */
  open(res: ServerResponse, { hasWrites = false }: { readonly hasWrites?: boolean } = {}): AbortSignal {
    const controller = new AbortController();
    // The token may have been revoked while the request waited for this node to catch up.
    if (!this.#isAllowed(res.req)) res.destroy();
    // Do not register a destroyed response: its `close` event may have passed, so its entry would never be
    // removed.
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

  /** Destroys the streams that fail `isAllowed`, as after a revocation. Later streams get the same check. */
  cutUnless(isAllowed: (request: IncomingMessage) => boolean): void {
    this.#isAllowed = isAllowed;
    for (const res of this.responses()) if (!isAllowed(res.req)) res.destroy();
  }

  /** Tells the streams that carry writes to accept no more, and to end once all their writes are answered. */
  endWrites(): void {
    this.#areWritesEnded = true;
    for (const { controller, hasWrites } of this.#open.values()) if (hasWrites) controller.abort(stopping());
  }

  /** Tells all streams to end, including any that open later. */
  end(): void {
    this.#ended = true;
    for (const { controller } of this.#open.values()) controller.abort(stopping());
  }
}

function stopping(): ShiplogError {
  return new ShiplogError('stopping', 'this node is stopping; ask another one');
}
