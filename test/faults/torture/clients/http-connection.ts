import { type Socket, connect } from 'node:net';

import { type HttpAnswer, readAnswer } from './http-answer.ts';

/** Longer than any time-out of a node: a request that takes this long has a node that hangs. */
const REQUEST_TIMEOUT_MS = 20_000;

interface Waiting {
  readonly resolve: (answer: HttpAnswer) => void;
  readonly reject: (error: Error) => void;
}

/**
 * One request after the other, on one socket for as long as that lasts. `node:http` takes five times the
 * processor time for the same, and the processors belong to the nodes.
 */
export class HttpConnection {
  readonly #port: number;
  readonly #hostname: string;
  #socket: Socket | undefined;
  #unread: Buffer = Buffer.alloc(0);
  #waiting: Waiting | undefined;

  constructor({ port, hostname }: URL) {
    this.#port = Number(port);
    this.#hostname = hostname;
  }

  /**
   * @param request all its bytes.
   * @throws Error where no answer came; its `code` is ECONNREFUSED where nobody took the connection.
   */
  exchange(request: string): Promise<HttpAnswer> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#socket ??= this.#connect();
      this.#socket.write(request);
    });
  }

  close(): void {
    this.#socket?.destroy();
  }

  #connect(): Socket {
    const socket = connect(this.#port, this.#hostname);
    let error = new Error('the connection was closed before an answer came');
    this.#unread = Buffer.alloc(0);
    socket.setNoDelay(true);
    socket.setTimeout(REQUEST_TIMEOUT_MS, () =>
      socket.destroy(new Error(`no answer within ${REQUEST_TIMEOUT_MS} ms`)),
    );
    socket.on('error', (reason) => (error = reason));
    socket.on('data', (chunk) => {
      this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
      this.#settle(false);
    });
    socket.once('end', () => {
      // A node that leaves between two requests: the next one finds another connection.
      if (this.#waiting === undefined) this.#leave(socket);
    });
    socket.once('close', () => {
      if (this.#socket !== socket) return;
      this.#leave(socket);
      this.#settle(true);
      this.#waiting?.reject(error);
      this.#waiting = undefined;
    });
    return socket;
  }

  #settle(isCut: boolean): void {
    const answer = this.#waiting === undefined ? undefined : readAnswer(this.#unread, isCut);
    if (answer === undefined) return;
    const { resolve } = this.#waiting!;
    this.#waiting = undefined;
    this.#unread = this.#unread.subarray(answer.end);
    const socket = this.#socket;
    if (answer.isLast && socket !== undefined) {
      this.#leave(socket);
      socket.destroy();
    }
    resolve(answer);
  }

  /** The next request gets another one. */
  #leave(socket: Socket): void {
    if (this.#socket === socket) this.#socket = undefined;
  }
}
