/** The interface between the client's request layer and an HTTP implementation, such as `fetch`. */
import type { Timers } from '../time/timers.ts';
import type { RequestAbort } from './request-abort.ts';

export interface HttpRequest {
  readonly method: string;
  /** The path and the query, percent-encoded. */
  readonly target: string;
  /** Names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Only the channel in `admin/` can send a stream. */
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array>;
}

export interface ResponseHeaders {
  get(name: string): string | null | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: ResponseHeaders;
  /** Reading the body throws a TransportError if the connection breaks. */
  readonly body: AsyncIterable<Uint8Array>;
  /** Returns the body if it has arrived in one piece, which spares the reader a timer and several promises. */
  readonly takeWholeBody?: () => Uint8Array | undefined;
}

export interface Channel {
  readonly timers: Timers;
  /** A channel without this method is assumed to add an access token, as a program's own `fetch` may. */
  addsNoToken?(): boolean;
  /**
   * Sends one request, without following redirects, and resolves when the response's headers have arrived.
   * @param abort ends the request, also while the response's body is being read.
   * @throws TransportError if no response arrives.
   */
  send(url: string, request: HttpRequest, abort: RequestAbort): Promise<HttpResponse>;
}
