/** Defines a forwarded write and its response, as the replica and the primary each see them. */
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';

/** Says whether this node executes a write itself, forwards it to the primary, or redirects the client. */
export type WriteRoute =
  | { readonly kind: 'local' }
  | { readonly kind: 'forward'; readonly primaryUrl: string }
  | { readonly kind: 'redirect'; readonly primaryUrl: string };

/** Holds a client's write request as it arrived over HTTP. */
export interface ForwardedWrite {
  readonly method: string;
  /** The request's path and query, percent-encoded. */
  readonly target: string;
  /**
   * The headers that affect the write, including the client's token. Header names are lower-case. If
   * consecutive writes pass the same object, the encoder reuses the encoded headers.
   */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

export interface ForwardedResponse {
  readonly status: number;
  /** The response's headers, with lower-case names. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/**
 * Receives the outcome of a write that this node has forwarded. The callbacks must be quick and must not
 * throw.
 */
export interface ForwardListener {
  /** Reports that the write was a put, and is durable on the primary at `position`. */
  onPut(position: Position): void;
  /**
   * Delivers the primary's response. A successful put may be reported through `onPut` instead.
   *
   * `'local'` means that the caller should execute the write here. The former primary did not execute it, and
   * this node has since become the primary.
   */
  onAnswer(answer: ForwardedResponse | 'local'): void;
  /**
   * Reports a failure. The code of the ShiplogError says what became of the write:
   * - `no-primary`: it was not executed.
   * - `outcome-unknown`: it may have been executed.
   * - `not-shown-yet`: it was executed, but reads on this node cannot see it yet.
   * - `position-lost`: it was executed, but lost in a failover.
   */
  onFailed(error: unknown): void;
}

/**
 * The primary's view of a write request that a replica has forwarded. The URL (`target`) and `body` are
 * slices of a receive buffer. That buffer is never overwritten, so the slices are safe to keep.
 */
export interface ReceivedWrite {
  readonly method: string;
  /** The request's path and query, percent-encoded. */
  readonly target: ByteRange;
  /** The client's headers, as in `ForwardedWrite`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: ByteRange;
}

/** Represents, on the primary, the replica that waits for the response to one forwarded write. */
export interface ForwardedWriteSender {
  /**
   * True while the replica still waits for the answer. Once it is false, the primary must not start the
   * write.
   */
  readonly isAwaited: boolean;
  /** Tells the replica that its forwarded put is durable on the primary at `position`. */
  onPut(position: Position): void;
  onAnswer(response: ForwardedResponse): void;
}

/** Executes a forwarded write. The response is the same as for a direct HTTP request. Never throws. */
export type ExecuteWrite = (write: ReceivedWrite, sender: ForwardedWriteSender) => void;
