/** Tracks the requests that are not fully answered yet, grouped by connection. */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export class InFlightRequests {
  /** Each connection's responses, in the order of their requests. */
  readonly #bySocket = new Map<Socket, ServerResponse[]>();
  readonly #givenUp = new WeakSet<Socket>();

  /** One queue for each connection. Its first request is being handled, and the others wait behind it. */
  get queues(): readonly (readonly ServerResponse[])[] {
    return [...this.#bySocket.values()];
  }

  /** Returns a connection's unfinished responses, in request order. The array is a copy, not a live view. */
  over(socket: Socket): readonly ServerResponse[] {
    return [...(this.#bySocket.get(socket) ?? [])];
  }

  get connectionCount(): number {
    return this.#bySocket.size;
  }

  /** Marks a connection as about to close. Any further requests on it must be ignored. */
  giveUp(socket: Socket): void {
    this.#givenUp.add(socket);
  }

  isGivenUp(socket: Socket): boolean {
    return this.#givenUp.has(socket);
  }

  /**
   * Tracks a request until its response closes.
   * @returns the previous response on the same connection, if that is still in flight.
   */
  add(res: ServerResponse): ServerResponse | undefined {
    const { socket } = res.req;
    const others = this.#bySocket.get(socket) ?? [];
    const before = others.at(-1);
    others.push(res);
    this.#bySocket.set(socket, others);
    res.once('close', () => {
      others.splice(others.indexOf(res), 1);
      if (others.length === 0) this.#bySocket.delete(socket);
    });
    return before;
  }
}
