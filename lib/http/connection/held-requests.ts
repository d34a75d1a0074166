/**
 * Limits "held" requests: pipelined requests that wait behind an earlier request on their connection. Node.js
 * has already parsed them, so they take far more memory than they did on the wire.
 *
 * - A connection is paused if it has too many held requests, or if one does not fit in the memory budget.
 * - If all connections together have too many, the connection with the most is closed.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';

import { BodyBudget } from '../../base/body-budget.ts';
import { announcesBody } from '../request/request-body.ts';

/** A connection with more held requests is paused. Those that were already read are still accepted. */
const COUNT_MAX = 256;
/** A connection with no more held requests than this is never closed for the total. */
const GUARANTEED_COUNT = 16;
/** The estimated heap size of one header name or value. */
const HEADER_PART_BYTES = 64;

interface Held {
  count: number;
  /** How many of this connection's waiting requests did not fit in the memory budget. */
  overBudgetCount: number;
}

export class HeldRequests {
  readonly #totalMax: number;
  /**
   * Held requests are not authorized yet. Their own budget keeps a client without a token from using up the memory
   * for authorized bodies.
   */
  readonly #memory: BodyBudget;
  /** How many requests wait on each connection. An entry is not removed when its count drops to zero. */
  readonly #bySocket = new Map<Socket, Held>();
  #total = 0;

  constructor({ totalMax, bytesMax }: { readonly totalMax: number; readonly bytesMax: number }) {
    this.#totalMax = totalMax;
    this.#memory = new BodyBudget(bytesMax);
  }

  /** Counts a held request. Call the result when the request starts or its connection closes. */
  add(request: IncomingMessage): () => void {
    const { socket } = request;
    const held = this.#bySocket.get(socket) ?? this.#track(socket);
    const memory = this.#memory.open();
    const isOverBudget = !memory.growTo(keptBytes(request));
    held.count += 1;
    if (isOverBudget) held.overBudgetCount += 1;
    this.#total += 1;
    if (this.#total > this.#totalMax) this.#closeLargest();
    if (!mayRead(held)) socket.pause();
    return () => {
      memory.release();
      this.#remove(socket, isOverBudget);
    };
  }

  #remove(socket: Socket, isOverBudget: boolean): void {
    const held = this.#bySocket.get(socket);
    if (held === undefined) return;
    held.count -= 1;
    if (isOverBudget) held.overBudgetCount -= 1;
    this.#total -= 1;
    if (mayRead(held)) socket.resume();
  }

  /**
   * Lifts a connection's limits, and resumes it. The caller must discard its further input, or requests could pile
   * up.
   */
  release(socket: Socket): void {
    const held = this.#bySocket.get(socket);
    if (held === undefined) return;
    this.#forget(socket);
    socket.resume();
  }

  #track(socket: Socket): Held {
    const held: Held = { count: 0, overBudgetCount: 0 };
    this.#bySocket.set(socket, held);
    socket.once('close', () => this.#forget(socket));
    // Node.js resumes the socket by itself after each complete request and each response.
    socket.on('resume', () => {
      if (this.#bySocket.has(socket) && !mayRead(held)) socket.pause();
    });
    return held;
  }

  #closeLargest(): void {
    let largest: Socket | undefined;
    let countMax = GUARANTEED_COUNT;
    for (const [socket, { count }] of this.#bySocket) {
      if (count > countMax) [largest, countMax] = [socket, count];
    }
    if (largest === undefined) return;
    // The `close` event comes later, and until then the total would look too high.
    this.#forget(largest);
    largest.destroy();
  }

  #forget(socket: Socket): void {
    this.#total -= this.#bySocket.get(socket)?.count ?? 0;
    this.#bySocket.delete(socket);
  }
}

/** Estimates the memory that Node.js holds for a request whose body is not being read. */
function keptBytes(request: IncomingMessage): number {
  const { headers, rawHeaders, readableHighWaterMark } = request;
  const bodyBytes = announcesBody(request)
    ? Math.min(Number(headers['content-length'] ?? Infinity), readableHighWaterMark)
    : 0;
  return rawHeaders.length * HEADER_PART_BYTES + bodyBytes;
}

function mayRead({ count, overBudgetCount }: Held): boolean {
  return count <= COUNT_MAX && overBudgetCount === 0;
}
