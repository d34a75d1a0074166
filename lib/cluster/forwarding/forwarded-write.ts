/** A write that a replica forwards to the primary, as each of the two sees it. */
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';

/** How a write that reaches this node has to be handled. */
export type WriteRoute =
  | { readonly kind: 'local' }
  | { readonly kind: 'forward'; readonly primaryUrl: string }
  | { readonly kind: 'redirect'; readonly primaryUrl: string };

/** A client's write as it came over HTTP. */
export interface ForwardedWrite {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /**
   * Those that say something about the write, the client's token among them; names in lower case. Mostly the
   * same object for all writes of a client: then they cost next to nothing.
   */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

export interface ForwardedResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/**
 * Who is told what became of a write that this node has passed on. What they do then must not throw, and must
 * not take long.
 */
export interface ForwardListener {
  /** It was a put, and is on the primary's disk as `position`. */
  onPut(position: Position): void;
  /**
   * What else the primary has answered. `local`: by now this node is the primary, and has not carried it out.
   */
  onAnswer(answer: ForwardedResponse | 'local'): void;
  /**
   * With a ShiplogError: `no-primary` (not carried out), `outcome-unknown` (may have been carried out),
   * `not-shown-yet`, or `position-lost`: it was carried out, and a failover has left it behind.
   */
  onFailed(error: unknown): void;
}

/** A write as it came from a replica. Its bytes do not change. */
export interface ReceivedWrite {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: ByteRange;
  /** As in a `ForwardedWrite`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: ByteRange;
}

/** The replica that has passed a write on, as the primary sees it. */
export interface ForwardedWriteSender {
  /** False once it has given the write up: then that must not be carried out any more. */
  readonly isAwaited: boolean;
  /**
   * A put is on this node's disk as `position`, and that is all there is to say.
   * @param response the same, for a replica that knows no shorter way.
   */
  onPut(position: Position, response: () => ForwardedResponse): void;
  onAnswer(response: ForwardedResponse): void;
}

/** Answers a write that a replica has passed on, as a request with it would be answered. Does not throw. */
export type CarryOutWrite = (write: ReceivedWrite, sender: ForwardedWriteSender) => void;
