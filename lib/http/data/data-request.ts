import type { ShiplogError } from '../../base/errors.ts';
import { type ByteRange, copyBytes } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { DataAnswer } from '../answer/data-answer.ts';
import type { StampedRequest } from '../answer/step-stamp.ts';
import { decodeKey } from '../request/key.ts';
import type { RequestHead } from '../request/request-head.ts';
import type { DataCall } from './data-calls.ts';

/** The client of a request, for those that let it wait. */
export interface Client {
  /** It has left: nobody reads the answer. */
  readonly isGone: boolean;
  /** @returns what takes the listener back. */
  onGone(listener: () => void): () => void;
  /** The present guard: the client's token may be gone by now. */
  access(): AccessGuard;
}

/** The way by which a data request came, and its answer goes. */
export interface Requester extends Client {
  /**
   * Where bodies don't come with their heads.
   * @throws ShiplogError `length-required`, `overloaded`, `body-timeout` or what `tooLarge` says;
   * ClientGoneError.
   */
  readonly readBody?: (bounds: BodyBounds) => Promise<ByteRange>;
  /**
   * Called once.
   * @param answer undefined where the client has left; its body is valid until this returns.
   */
  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void;
}

/** What a body may have at most. */
export interface BodyBounds {
  readonly bytesMax: number;
  /**
   * Says that there is more.
   * @param got how much
   */
  readonly tooLarge: (got: string) => ShiplogError;
}

/** Any request that may have to wait. */
export interface WaitingRequest extends StampedRequest {
  readonly head: RequestHead;
  readonly requester: Client;
}

/** A data request that has been let in, whichever way it came. */
export class DataRequest implements WaitingRequest {
  readonly call: DataCall;
  readonly head: RequestHead;
  readonly requester: Requester;
  /** Where the next request begins; beyond the bytes where the body is not all there yet. */
  readonly end: number;
  /** Of a body that came with the head. */
  readonly bodyBytes: number;
  /** It stands beside the head, which many requests share. */
  idempotencyKey: string | undefined;
  /** Others like it may begin before it is answered, and happen behind it all the same. */
  isQueued = false;
  isVerified = false;
  earlierDoubt: StepDoubt | undefined;
  beganMs = 0;
  /** While it waits for the answers before it. */
  answer: DataAnswer | undefined;
  #bytes: Buffer;
  #isKept = false;
  #keyStart: number;
  #keyEnd: number;
  #bodyStart: number;
  #key: ByteRange | undefined;

  /**
   * The places are those in `bytes`. The key is still percent-encoded, and empty where the route takes none.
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
   * As UTF-8.
   * @throws ShiplogError `bad-key`.
   */
  get key(): ByteRange {
    return (this.#key ??= decodeKey({ bytes: this.#bytes, start: this.#keyStart, end: this.#keyEnd }));
  }

  /** Path and query, still encoded: fit to be sent on. */
  get target(): string {
    return this.head.route + this.#bytes.toString('latin1', this.#keyStart, this.#keyEnd) + this.head.search;
  }

  /** A promise only where the requester has to read it. */
  body(bounds: BodyBounds): ByteRange | Promise<ByteRange> {
    return (
      this.requester.readBody?.(bounds) ?? {
        bytes: this.#bytes,
        start: this.#bodyStart,
        end: this.#bodyStart + this.bodyBytes,
      }
    );
  }

  /** To be called before anything is waited for: the next request may come into the same bytes. */
  keep(): void {
    if (!this.#isKept) this.moveTo(Buffer.allocUnsafe(this.#keyEnd - this.#keyStart + this.bodyBytes), 0);
    this.#isKept = true;
  }

  /**
   * Copies key and body to `memory`, and reads them from there.
   * @returns where the copy ends.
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
