/**
 * Requests that came before their turn, each behind another one of its connection. Node has read them and
 * keeps them, many times as large as they came. So a connection is read no further while it has many, or
 * where there is no memory for them; and where all together have too many, the one with the most is cut.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';

import { BodyBudget } from '../../base/body-budget.ts';
import { announcesBody } from '../request/request-body.ts';

/** Of one connection. What comes with them in the same bytes is taken as well. */
const COUNT_MAX = 256;
/** Of one connection, whatever the others do. */
const SHARE = 16;
/** Of a header's name or value, in the heap. */
const HEADER_PART_BYTES = 64;

interface Held {
  count: number;
  /** For which there was no room. */
  bulkyCount: number;
}

export class HeldRequests {
  readonly #totalMax: number;
  /**
   * Not that of all bodies: nobody has judged yet whether they may send any, and whoever finds no room here
   * is only read later.
   */
  readonly #memory: BodyBudget;
  /** Until the connection closes, also where it has none at the moment. */
  readonly #bySocket = new Map<Socket, Held>();
  #total = 0;

  constructor({ totalMax, bytesMax }: { readonly totalMax: number; readonly bytesMax: number }) {
    this.#totalMax = totalMax;
    this.#memory = new BodyBudget(bytesMax);
  }

  /** @returns what is to be called when its turn has come, or its connection is gone. */
  add(request: IncomingMessage): () => void {
    const { socket } = request;
    const held = this.#bySocket.get(socket) ?? this.#watch(socket);
    const memory = this.#memory.open();
    const isBulky = !memory.growTo(keptBytes(request));
    held.count += 1;
    if (isBulky) held.bulkyCount += 1;
    this.#total += 1;
    if (this.#total > this.#totalMax) this.#cutLargest();
    if (!mayRead(held)) socket.pause();
    return () => {
      memory.release();
      this.#remove(socket, isBulky);
    };
  }

  #remove(socket: Socket, isBulky: boolean): void {
    const held = this.#bySocket.get(socket);
    if (held === undefined) return;
    held.count -= 1;
    if (isBulky) held.bulkyCount -= 1;
    this.#total -= 1;
    if (mayRead(held)) socket.resume();
  }

  /** Nothing more comes of what it sends: it may as well be read. */
  release(socket: Socket): void {
    const held = this.#bySocket.get(socket);
    if (held === undefined) return;
    this.#forget(socket);
    socket.resume();
  }

  #watch(socket: Socket): Held {
    const held: Held = { count: 0, bulkyCount: 0 };
    this.#bySocket.set(socket, held);
    socket.once('close', () => this.#forget(socket));
    // Node reads on by itself whenever a request has come as a whole, or an answer is out.
    socket.on('resume', () => {
      if (this.#bySocket.has(socket) && !mayRead(held)) socket.pause();
    });
    return held;
  }

  #cutLargest(): void {
    let largest: Socket | undefined;
    let countMax = SHARE;
    for (const [socket, { count }] of this.#bySocket) {
      if (count > countMax) [largest, countMax] = [socket, count];
    }
    if (largest === undefined) return;
    // It closes in a later turn only.
    this.#forget(largest);
    largest.destroy();
  }

  #forget(socket: Socket): void {
    this.#total -= this.#bySocket.get(socket)?.count ?? 0;
    this.#bySocket.delete(socket);
  }
}

/** What Node keeps of it while nobody reads its body. */
function keptBytes(request: IncomingMessage): number {
  const { headers, rawHeaders, readableHighWaterMark } = request;
  const bodyBytes = announcesBody(request)
    ? Math.min(Number(headers['content-length'] ?? Infinity), readableHighWaterMark)
    : 0;
  return rawHeaders.length * HEADER_PART_BYTES + bodyBytes;
}

function mayRead({ count, bulkyCount }: Held): boolean {
  return count <= COUNT_MAX && bulkyCount === 0;
}
