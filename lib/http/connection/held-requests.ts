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

/**
 * A connection is paused while more than this many of its pipelined requests wait. This is a soft limit:
 * requests that were already read from the socket are still accepted after the pause.
 */
const COUNT_MAX = 256;
/**
 * If too many pipelined requests wait in total, the connection with the most is closed. But that connection
 * stays open if it has no more than this number of waiting requests.
 */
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
   * Limits the memory of pipelined requests that wait for their turn. If one does not fit, its connection is
   * paused.
   *
   * These requests are not authorized yet. They have a budget of their own, so that a client without a token
   * can't use up the memory for the bodies of authorized requests.
   */
  readonly #memory: BodyBudget;
  /** How many requests wait on each connection. An entry is not removed when its count drops to zero. */
  readonly #bySocket = new Map<Socket, Held>();
  #total = 0;

  constructor({ totalMax, bytesMax }: { readonly totalMax: number; readonly bytesMax: number }) {
    this.#totalMax = totalMax;
    this.#memory = new BodyBudget(bytesMax);
  }

  /**
   * Counts a pipelined request that has to wait. Call the returned function when the request starts or its
   * connection closes.
   */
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
   * Lifts the limits on a connection's pipelined requests, and resumes reading from it. The caller must
   * discard all further input of the connection, or its requests could pile up without limit.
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
    // Node.js resumes the socket by itself after each complete request and each response. Pause it again if
    // it is still over its limits.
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
    // Subtract this connection's waiting requests from the total right away. Its `close` event comes later,
    // and until then the total would still look too high.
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
