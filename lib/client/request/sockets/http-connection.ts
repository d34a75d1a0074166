/** One connection of HTTP/1.1, which carries one request at a time. */
import { type ResponseHead, type ResponseListener, ResponseParser } from '../../../base/response-parser.ts';
import type { HttpResponse } from '../channel.ts';
import { transportErrorOf } from '../connection-failure.ts';
import type { RequestAbort } from '../request-abort.ts';
import { ResponseBody } from './response-body.ts';

/** The part of a socket of Node.js that a connection needs. */
export interface StreamSocket {
  on(event: 'end' | 'close', listener: () => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  write(data: string | Uint8Array): unknown;
  pause(): unknown;
  resume(): unknown;
  ref(): unknown;
  unref(): unknown;
  destroy(): unknown;
}

export interface ConnectionOwner {
  readonly url: string;
  /** Opens a socket. The bytes that it gives to `receive` are valid only during that call. */
  connect(receive: (bytes: Buffer) => void): StreamSocket;
  onIdle(connection: HttpConnection): void;
  onClosed(connection: HttpConnection): void;
}

interface PendingRequest {
  readonly parser: ResponseParser;
  readonly body: ResponseBody;
  readonly abort: RequestAbort;
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: Error) => void;
}

const UNREAD_CHUNKS_MAX = 16;

export class HttpConnection implements ResponseListener {
  readonly #owner: ConnectionOwner;
  readonly #socket: StreamSocket;
  #pending: PendingRequest | undefined;
  #isPaused = false;

  constructor(owner: ConnectionOwner) {
    this.#owner = owner;
    this.#socket = owner.connect((bytes) => this.#receive(bytes));
    this.#socket.on('error', (error) => this.close(error));
    this.#socket.on('close', () => this.close());
    this.#socket.on('end', () => {
      if (this.#pending?.parser.endsWithConnection === true) this.onComplete(false);
      else this.close();
    });
  }

  send(method: string, message: string | Uint8Array, abort: RequestAbort): Promise<HttpResponse> {
    this.#socket.write(message);
    this.#socket.ref();
    abort.onAbort = this.#onAbort;
    return new Promise((resolve, reject) => {
      const parser = new ResponseParser(this, { method });
      this.#pending = { parser, body: new ResponseBody(this.#resume), abort, resolve, reject };
    });
  }

  /** Fails the request that is under way, if there is one. */
  close(cause?: unknown): void {
    const pending = this.#takePending();
    this.#socket.destroy();
    this.#owner.onClosed(this);
    if (pending === undefined) return;
    const error = cause ?? Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' });
    // The caller chooses an abort's reason, so that reason can't prove that the request never reached the node.
    pending.reject(transportErrorOf(this.#owner.url, error, { hasArrived: pending.abort.isAborted }));
    pending.body.end(transportErrorOf(this.#owner.url, error, { hasArrived: true }));
  }

  onHead(head: ResponseHead): void {
    const { resolve, body } = this.#pending!;
    resolve({ status: head.status, headers: head, body, takeWholeBody: body.takeWhole });
  }

  onContent(bytes: Buffer, start: number, end: number): void {
    const { body } = this.#pending!;
    body.push(Buffer.from(bytes.subarray(start, end)));
    if (body.unreadCount <= UNREAD_CHUNKS_MAX) return;
    this.#isPaused = true;
    this.#socket.pause();
  }

  onComplete(isReusable: boolean): void {
    this.#takePending()!.body.end('complete');
    if (!isReusable) return this.close();
    this.#resume();
    this.#socket.unref();
    this.#owner.onIdle(this);
  }

  #receive(bytes: Buffer): void {
    // Bytes that no request has asked for would pass for the next response.
    if (this.#pending === undefined) return this.close();
    try {
      this.#pending.parser.push(bytes);
    } catch (error) {
      this.close(error);
    }
  }

  #takePending(): PendingRequest | undefined {
    const pending = this.#pending;
    this.#pending = undefined;
    if (pending !== undefined) pending.abort.onAbort = undefined;
    return pending;
  }

  readonly #onAbort = (): void => this.close(this.#pending!.abort.reason);

  readonly #resume = (): void => {
    if (this.#isPaused) this.#socket.resume();
    this.#isPaused = false;
  };
}
