/** Requests whose answer is not out yet, and which of them came over one connection. */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export class InFlightRequests {
  /** In the order in which they came. */
  readonly #bySocket = new Map<Socket, ServerResponse[]>();
  readonly #givenUp = new WeakSet<Socket>();

  /** Of each connection. The first is worked at; the others wait for their turn. */
  get queues(): readonly (readonly ServerResponse[])[] {
    return [...this.#bySocket.values()];
  }

  /** What comes or goes later does not change the list. */
  over(socket: Socket): readonly ServerResponse[] {
    return [...(this.#bySocket.get(socket) ?? [])];
  }

  get connectionCount(): number {
    return this.#bySocket.size;
  }

  /** The last answer of this connection is decided: nothing may come of what it still sends. */
  giveUp(socket: Socket): void {
    this.#givenUp.add(socket);
  }

  isGivenUp(socket: Socket): boolean {
    return this.#givenUp.has(socket);
  }

  /**
   * Until its answer is closed.
   * @returns the one before it over the same connection, where that is in flight.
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
