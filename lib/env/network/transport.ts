/**
 * Requests between nodes, in one shape for both sides. Bodies are pulled: whoever writes waits
 * until the reader has room, so back-pressure needs no further words.
 */
export interface TransportRequest {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /** Client side: aborts the exchange. Server side: aborted when the peer is gone. */
  readonly signal?: AbortSignal;
  /**
   * Client side, for answers of many megabytes: a chunk of the answer is only lent, its memory is used again
   * once the next one is asked for.
   */
  readonly borrowsBody?: true;
  /**
   * Client side, for answers in many small pieces: what comes before it is asked for stays with the system,
   * and is then read at once.
   */
  readonly leavesUnread?: true;
}

export interface TransportResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Leaving a `for await` over it early drops the connection. On the server side, and where the request says
   * so, the memory of a chunk may be used again once the next one is asked for.
   */
  readonly body: AsyncIterable<Uint8Array>;
  /** Server side: when aborted, the connection is dropped even while the peer reads nothing. */
  readonly abort?: AbortSignal;
}

/** The client side. */
export interface Transport {
  /**
   * Resolves with the head of the answer.
   * @throws TransportError when the peer can't be reached or breaks off before its head.
   */
  request(baseUrl: string, request: TransportRequest): Promise<TransportResponse>;
  close(): Promise<void>;
}

/** The server side: http/ adapts Koa to it, a simulation calls it directly. */
export type TransportHandler = (request: TransportRequest) => Promise<TransportResponse>;

export class TransportError extends Error {
  /** False only where it is certain that no byte of the request left this node. */
  readonly mayHaveArrived: boolean;
  /** True if the request used TLS, or if the peer behaved like a TLS server that received plain HTTP. */
  readonly involvesTls: boolean;

  constructor(message: string, options: { cause?: unknown; mayHaveArrived: boolean; involvesTls?: boolean }) {
    super(message, { cause: options.cause });
    this.name = 'TransportError';
    this.mayHaveArrived = options.mayHaveArrived;
    this.involvesTls = options.involvesTls ?? false;
  }
}

/** Of a request's target. */
export function queryOf(target: string): URLSearchParams {
  return new URLSearchParams(target.split('?')[1] ?? '');
}

/** A body of so many pieces; empty without any. */
export async function* bodyOf(...chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

/**
 * Collects a body that is expected to be small.
 * @throws TransportError above `bytesMax`.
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
