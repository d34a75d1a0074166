import type { BodyBudget } from '../../base/body-budget.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import type { ReadIndex } from '../../services/read-api.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { type ByteRange, copyBytes, textOf } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { Grant } from '../access/grant.ts';
import type { DataAnswer } from '../answer/data-answer.ts';
import type { StampedRequest } from '../answer/step-stamp.ts';
import type { BodyBounds } from '../request/body-bounds.ts';
import type { Client } from '../access/client.ts';
import { decodeKey } from '../request/key.ts';
import type { Route } from '../route.ts';
import type { RequestHead } from './request-head.ts';

/** The connection on which a data request arrived, and on which its response leaves. */
export interface Requester extends Client {
  /** The client's IP address, or null if it is not known. */
  readonly address: string | null;
  /**
   * Reads the body. This function is absent if the body arrived together with the head.
   * @throws the error that `bounds.tooLarge` returns, if the body is too large.
   * @throws ShiplogError `length-required`, `overloaded` or `body-timeout`.
   * @throws ClientGoneError if the client disconnects.
   */
  readonly readBody?: (bounds: BodyBounds) => Promise<ByteRange>;
  /**
   * Receives the response, exactly once for each request. The response body is valid only until this method
   * returns.
   * @param answer undefined if the client has disconnected.
   */
  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void;
}

/** A route whose requests may bypass Koa, such as `/get/` or `/batch`. */
export interface DataCall extends Route {
  /**
   * Selects the memory budget for request bodies. Reads have their own budget, so that a read-only client
   * can't use up the memory for writes.
   */
  readonly bodies: 'none' | 'of writes' | 'of reads';
  /**
   * Validates everything in a request but its body. It runs before `answer`.
   * @throws ShiplogError
   */
  readonly admit?: (request: DataRequest) => unknown;
  /**
   * Handles the request. A read returns its response. A write returns nothing and calls `calls.respond` when
   * it is done, which avoids the cost of a promise.
   */
  readonly answer: (request: DataRequest, calls: CallContext) => DataAnswer | Promise<DataAnswer> | void;
  /** If this is true of two pipelined requests in a row, the second starts before the first is answered. */
  readonly mayQueue?: (head: RequestHead) => boolean;
  /** Returns true if a client provokes this refusal on purpose, so that it is not counted as one. */
  readonly isProbe?: (request: DataRequest, status: number) => boolean;
}

/** The parts of a node that data calls use. */
export type DataNode = Pick<
  NodeApi,
  'clusterId' | 'reads' | 'fills' | 'current' | 'step' | 'writes' | 'routing' | 'report'
>;

/** What the handler of a data route works with: the local node, and methods to send the response. */
export interface CallContext {
  readonly node: DataNode;
  readonly clock: PacedClock;
  /** The memory budget for large responses that clients have not read yet. */
  readonly largeAnswers: BodyBudget;
  /** Counts one use of a key, for the list of the busiest. */
  noteKey(request: DataRequest, key: string | ByteRange): void;
  /** Returns a promise only if the rows of these keys have to come from the disk. */
  prefetch(request: DataRequest, keys: readonly string[]): Promise<void> | undefined;
  /** Sends the response. Adds the warning header `Shiplog-Step` if needed (see step-stamp.ts). */
  respond(request: DataRequest, answer: DataAnswer): void;
  /** Responds with the problem document for an error. */
  fail(request: DataRequest, error: unknown): void;
}

/** A request that may have to wait, for example for a position or for a new primary. */
export interface WaitingRequest extends StampedRequest {
  readonly head: RequestHead;
  readonly requester: Client;
  /** What the request's token allowed when the request arrived. */
  readonly grant: Grant;
  /** The primary's answer, if this node had to ask it before the read. */
  readIndex?: ReadIndex | undefined;
}

/** A data request whose token allows its route. It comes from the fast path, Koa or a replica. */
export class DataRequest implements WaitingRequest {
  readonly call: DataCall;
  readonly head: RequestHead;
  readonly requester: Requester;
  readonly grant: Grant;
  /** The request's end in the input buffer. It lies beyond the buffer while the body is incomplete. */
  readonly end: number;
  /** The size of the body in the input buffer. It is 0 if the body is read separately, with `readBody`. */
  readonly bodyBytes: number;
  /** It is not in `head`, because requests with different idempotency keys share one head. */
  idempotencyKey: string | undefined;
  /** True once no later write can overtake this one, so that the connection's next plain set may start. */
  isQueued = false;
  isVerified = false;
  /** True once a read has waited for the fills of the keys that it has missed. */
  hasAwaitedFills = false;
  earlierDoubt: StepDoubt | undefined;
  readIndex: ReadIndex | undefined;
  beganMs = 0;
  /** The key that names this request in the log of slow calls. A `/get` needs none, because it keeps its bytes. */
  firstKey: string | undefined;
  /** This is set if the body was read separately, with `readBody`. */
  upload: { readonly bytes: number; readonly durationMs: number } | undefined;
  /** How long a read has waited for rows from the disk. */
  diskMs = 0;
  /** A call that computes its writes on the primary sets this, for the log of slow calls. */
  evaluation: { readonly evaluationMs: number; readonly declined: string | undefined } | undefined;
  /** The monotonic time at which this node forwarded the write to the primary. */
  forwardedMs: number | undefined;
  /** A finished response waits here until the connection has sent all earlier responses. */
  answer: DataAnswer | undefined;
  #bytes: Buffer;
  #isKept = false;
  #keyStart: number;
  #keyEnd: number;
  #bodyStart: number;
  #key: ByteRange | undefined;

  /**
   * All offsets refer to `bytes`. The key is still percent-encoded, and is empty if the route takes none.
   * @throws ShiplogError `token-required` or `scope-required`.
   */
  constructor(
    call: DataCall,
    head: RequestHead,
    requester: Requester,
    bytes: Buffer,
    keyStart: number,
    keyEnd: number,
    bodyStart: number,
    end: number,
  ) {
    this.call = call;
    this.head = head;
    this.requester = requester;
    this.grant = head.checkAccess(requester.access());
    this.#bytes = bytes;
    this.#keyStart = keyStart;
    this.#keyEnd = keyEnd;
    this.#bodyStart = bodyStart;
    this.end = end;
    this.bodyBytes = end - bodyStart;
    this.idempotencyKey = head.idempotencyKey;
  }

  get isRead(): boolean {
    return this.call.isRead === true;
  }

  /**
   * Returns the decoded key as UTF-8.
   * @throws ShiplogError `bad-key`.
   */
  get key(): ByteRange {
    return (this.#key ??= decodeKey({ bytes: this.#bytes, start: this.#keyStart, end: this.#keyEnd }));
  }

  /** Returns the key in the path, or null if there is no valid one. */
  keyText(): string | null {
    if (this.#keyStart === this.#keyEnd) return null;
    try {
      return textOf(this.key);
    } catch {
      return null;
    }
  }

  get search(): string {
    return this.head.search;
  }

  /** Returns the path and the query, still percent-encoded, so that they can be forwarded. */
  get target(): string {
    return this.head.route + this.#bytes.toString('latin1', this.#keyStart, this.#keyEnd) + this.head.search;
  }

  /** Returns the body. If it still has to be read from the connection, the result is a promise. */
  body(bounds: BodyBounds): ByteRange | Promise<ByteRange> {
    return (
      this.requester.readBody?.(bounds) ?? {
        bytes: this.#bytes,
        start: this.#bodyStart,
        end: this.#bodyStart + this.bodyBytes,
      }
    );
  }

  /** Copies key and body. Call this before any wait, because the next request may overwrite the buffer. */
  keep(): void {
    if (!this.#isKept) this.moveTo(Buffer.allocUnsafe(this.#keyEnd - this.#keyStart + this.bodyBytes), 0);
    this.#isKept = true;
  }

  /**
   * Copies key and body to `memory` at offset `at`, and uses that copy from now on.
   * @returns the offset after the copy.
   */
  moveTo(memory: Buffer, at: number): number {
    const keyEnd = at + this.#keyEnd - this.#keyStart;
    copyBytes({ bytes: this.#bytes, start: this.#keyStart, end: this.#keyEnd }, memory, at);
    if (this.bodyBytes > 0) {
      copyBytes(
        { bytes: this.#bytes, start: this.#bodyStart, end: this.#bodyStart + this.bodyBytes },
        memory,
        keyEnd,
      );
    }
    this.#bytes = memory;
    this.#keyStart = at;
    this.#keyEnd = this.#bodyStart = keyEnd;
    this.#key = undefined;
    return keyEnd + this.bodyBytes;
  }
}
