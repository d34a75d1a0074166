/**
 * One connection of the benchmark. It sends requests without waiting for earlier responses (pipelining).
 *
 * The requests in flight are kept in a ring buffer. Responses arrive in request order, so each one answers
 * the oldest request there. That request's memory is then reused for a new request.
 */
import type { RawConnect, RawConnection } from '../../env/network/raw-connection.ts';
import {
  type AnswerParser,
  type Protocol,
  type RequestKind,
  type RequestTemplate,
  setKey,
} from './protocol.ts';

export interface LoadConnectionOptions {
  readonly connect: RawConnect;
  readonly url: string;
  readonly protocol: Protocol;
  readonly templates: ReadonlyMap<RequestKind, RequestTemplate>;
  readonly pipeline: number;
  /** `sinceMs` is the time from which the request's latency is measured. */
  readonly onAnswer: (connection: LoadConnection, kind: RequestKind, sinceMs: number, status: number) => void;
  /** Is called for each chunk from the socket, after `onAnswer` for all its responses. */
  readonly onRead: (connection: LoadConnection) => void;
  readonly onLost: (
    connection: LoadConnection,
    unanswered: readonly UnansweredRequest[],
    error: Error,
  ) => void;
}

export interface UnansweredRequest {
  readonly kind: RequestKind;
  readonly sinceMs: number;
}

interface Slot {
  kind: RequestKind;
  sinceMs: number;
  readonly requests: Map<RequestKind, Buffer>;
}

export class LoadConnection {
  readonly #options: LoadConnectionOptions;
  readonly #slots: readonly Slot[];
  readonly #parser: AnswerParser;
  #raw: RawConnection | undefined;
  #first = 0;
  #count = 0;
  /** The requests that `start` has built and `flush` has not yet sent. */
  #outgoing: Buffer[] = [];

  constructor(options: LoadConnectionOptions) {
    this.#options = options;
    this.#slots = Array.from({ length: options.pipeline }, () => ({
      kind: 'get',
      sinceMs: 0,
      requests: new Map(),
    }));
    this.#parser = options.protocol.parser((status) => this.#takeAnswer(status));
  }

  /**
   * Connects to the node.
   * @throws TransportError if the connection fails.
   */
  async open(): Promise<void> {
    const { connect, url } = this.#options;
    this.#raw = await connect(url, {
      onBytes: (bytes) => this.#takeBytes(bytes),
      onLost: (error) => this.#lose(error),
    });
  }

  get isOpen(): boolean {
    return this.#raw !== undefined;
  }

  get freeCount(): number {
    return this.#raw === undefined ? 0 : this.#slots.length - this.#count;
  }

  /** Queues a request for the next `flush`. The caller must check that `freeCount` is above 0. */
  start(kind: RequestKind, key: number, sinceMs: number): void {
    const slot = this.#slots[(this.#first + this.#count) % this.#slots.length]!;
    const { digitsAt, tail } = this.#options.templates.get(kind)!;
    slot.kind = kind;
    slot.sinceMs = sinceMs;
    this.#count += 1;
    const request = this.#requestIn(slot, kind);
    setKey(request, digitsAt, key);
    this.#outgoing.push(request);
    if (tail !== undefined) this.#outgoing.push(tail);
  }

  flush(): void {
    if (this.#outgoing.length === 0) return;
    const outgoing = this.#outgoing;
    this.#outgoing = [];
    this.#raw!.write(outgoing);
  }

  /** Closes the connection and returns the requests that got no response. */
  close(): readonly UnansweredRequest[] {
    this.#raw?.close();
    this.#raw = undefined;
    const unanswered = Array.from(
      { length: this.#count },
      (_, index) => this.#slots[(this.#first + index) % this.#slots.length]!,
    );
    this.#count = 0;
    this.#outgoing = [];
    return unanswered.map(({ kind, sinceMs }) => ({ kind, sinceMs }));
  }

  #requestIn({ requests }: Slot, kind: RequestKind): Buffer {
    let request = requests.get(kind);
    if (request === undefined) {
      request = Buffer.from(this.#options.templates.get(kind)!.bytes);
      requests.set(kind, request);
    }
    return request;
  }

  #takeBytes(bytes: Buffer): void {
    try {
      this.#parser.push(bytes);
    } catch (error) {
      this.#lose(error as Error);
      return;
    }
    if (this.#raw !== undefined) this.#options.onRead(this);
  }

  #takeAnswer(status: number): void {
    if (this.#count === 0) throw new Error('an answer to no request');
    const { kind, sinceMs } = this.#slots[this.#first]!;
    this.#first = (this.#first + 1) % this.#slots.length;
    this.#count -= 1;
    this.#options.onAnswer(this, kind, sinceMs, status);
  }

  #lose(error: Error): void {
    this.#options.onLost(this, this.close(), error);
  }
}
