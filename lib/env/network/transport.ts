/**
 * A request between nodes, on the client's side and on the server's. The reader pulls a body, which provides
 * backpressure.
 */
export interface TransportRequest {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /** A client aborts the request with this signal. On the server, it fires when the client is gone. */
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
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Breaking out of a `for await` over the body drops the connection. On the server side, and with
   * `borrowsBody`, a chunk may be overwritten once the next one is requested.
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
  /** A transport without this method is assumed to add an access token. */
  addsNoToken?(): boolean;
  close(): Promise<void>;
}

/** Serves a request from another node. A Koa route calls it, or the simulation. */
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

export function queryOf(target: string): URLSearchParams {
  return new URLSearchParams(target.split('?')[1] ?? '');
}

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
