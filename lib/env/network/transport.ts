/**
 * A request between nodes. The client side and the server side use this same type. Bodies are async iterables
 * that the reader pulls, which provides backpressure.
 */
export interface TransportRequest {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /** The request's headers, with names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /**
   * A client uses this signal to abort the request. On the server, the signal fires when the client is gone.
   */
  readonly signal?: AbortSignal;
  /**
   * Lets the transport reuse its buffers, which saves allocations on large responses. The caller must then be
   * done with each chunk before it asks for the next.
   */
  readonly borrowsBody?: true;
  /**
   * Makes the transport read from the socket only when the caller asks for the next chunk. Use this for a
   * response that arrives in many small pieces. They collect in the kernel, and one system call reads them
   * all.
   */
  readonly leavesUnread?: true;
}

export interface TransportResponse {
  readonly status: number;
  /** The response's headers, with names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * The response body. Breaking out of a `for await` over it drops the connection.
   *
   * In two cases, a chunk's buffer may be overwritten once the next chunk is requested:
   * - on the server side, always;
   * - on the client side, if the request set `borrowsBody`.
   */
  readonly body: AsyncIterable<Uint8Array>;
  /**
   * Used only on the server side. Aborting this signal drops the connection, even if the response is stalled
   * because the peer does not read.
   */
  readonly abort?: AbortSignal;
}

/** The client side of requests between nodes. */
export interface Transport {
  /**
   * Sends a request. Resolves as soon as the response's status and headers have arrived.
   * @throws TransportError if the peer can't be reached, or disconnects before it has sent the headers.
   */
  request(baseUrl: string, request: TransportRequest): Promise<TransportResponse>;
  /**
   * Returns true if the transport adds no access token to requests. A transport without this method is assumed
   * to add one.
   */
  addsNoToken?(): boolean;
  close(): Promise<void>;
}

/**
 * Serves a request from another node. A real node calls it from a Koa route, and the simulation calls it
 * directly.
 */
export type TransportHandler = (request: TransportRequest) => Promise<TransportResponse>;

export class TransportError extends Error {
  /** True if the peer may have received the request. If false, no byte of the request has left this node. */
  readonly mayHaveArrived: boolean;
  /**
   * True if the failure may be a TLS problem. Either the request used TLS, or it used plain HTTP and the
   * server hung up without a byte, as a TLS server would.
   */
  readonly involvesTls: boolean;

  constructor(message: string, options: { cause?: unknown; mayHaveArrived: boolean; involvesTls?: boolean }) {
    super(message, { cause: options.cause });
    this.name = 'TransportError';
    this.mayHaveArrived = options.mayHaveArrived;
    this.involvesTls = options.involvesTls ?? false;
  }

  /** True if the peer's machine has answered that nothing listens on the port. */
  get isRefused(): boolean {
    return (this.cause as { readonly code?: unknown } | undefined)?.code === 'ECONNREFUSED';
  }
}

/** Parses the query of a request target. */
export function queryOf(target: string): URLSearchParams {
  return new URLSearchParams(target.split('?')[1] ?? '');
}

/** Returns a body that yields the given chunks. */
export async function* bodyOf(...chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

/**
 * Reads a small body into one buffer.
 * @throws TransportError if the body is larger than `bytesMax`.
 */
export async function readBody(body: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of body) {
    size += chunk.length;
    if (size > bytesMax) {
      throw new TransportError(`the body is larger than ${bytesMax} bytes`, { mayHaveArrived: true });
    }
    chunks.push(Buffer.from(chunk));
  }
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}
