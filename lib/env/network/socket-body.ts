/**
 * Reads the body of a response directly from the socket. node:http sends the request, and gets only the head of
 * the response. It would pass each read through two streams, which costs a replica more than storing a small
 * write does. It would also allocate two buffers for every 64 KiB, and on a large heap the garbage collection
 * then doubles the time of a snapshot's transfer.
 */
import type { IncomingMessage } from 'node:http';
import { type Socket, type TcpNetConnectOpts, connect } from 'node:net';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';
import { KIB } from '../../base/limits.ts';
import { type ResponseHead, type ResponseListener, ResponseParser } from '../../base/response-parser.ts';

const READ_BYTES = 64 * KIB;
const CHUNK_BYTES = 256 * KIB;

export class SocketBody implements AsyncIterator<Uint8Array>, ResponseListener {
  readonly #parser: ResponseParser;
  readonly #isLent: boolean;
  readonly #read = Buffer.allocUnsafeSlow(READ_BYTES);
  #filling: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #handedOver: Buffer | undefined;
  #filledBytes = 0;
  #socket!: Socket;
  #hasHead = false;
  #isPaused = false;
  #outcome: 'complete' | Error | undefined;
  /** The call of `next` that waits. It is undefined while the reader is busy with earlier data. */
  #reader: PromiseWithResolvers<IteratorResult<Uint8Array>> | undefined;

  /**
   * @param isLent If true, two buffers take turns: the reader uses one while the socket fills the other.
   * If false, the reader gets copies, and the socket pauses while the reader is busy.
   */
  constructor(method: string, isLent: boolean) {
    this.#parser = new ResponseParser(this, { method });
    this.#isLent = isLent;
  }

  /** Opens the socket for a request. It uses TLS if the options have a `secureContext`. */
  connect(options: TcpNetConnectOpts & ConnectionOptions): Socket {
    const callback = (count: number): boolean => this.#onRead(count);
    const reading = { ...options, onread: { buffer: this.#read, callback } };
    this.#socket = options.secureContext === undefined ? connect(reading) : connectSecurely(reading);
    this.#socket.once('end', () => {
      if (this.#parser.endsWithConnection) this.onComplete();
    });
    return this.#socket;
  }

  /** Call this when node:http has reported the head. The message tells when the connection breaks. */
  take(message: IncomingMessage): this {
    message.once('error', (error) => this.#end(error));
    message.once('close', () =>
      this.#end(new Error('the connection was closed in the middle of the answer')),
    );
    return this;
  }

  /** Returns all bytes that have been read. @throws if the body broke off. */
  next(): Promise<IteratorResult<Uint8Array>> {
    this.#reader = Promise.withResolvers();
    const { promise } = this.#reader;
    if (this.#hasResult) this.#answerReader();
    else this.#resume();
    return promise;
  }

  onHead({ text }: ResponseHead): void {
    this.#hasHead = true;
    this.#socket.push(Buffer.from(`${text}\r\n\r\n`, 'latin1'));
  }

  onContent(bytes: Buffer, start: number, end: number): void {
    // A TLS socket still delivers the bytes that it had read before it was paused, so they may not fit.
    const neededBytes = this.#filledBytes + end - start;
    if (neededBytes > this.#filling.length) this.#filling = Buffer.concat([this.#filling], 2 * neededBytes);
    this.#filledBytes += bytes.copy(this.#filling, this.#filledBytes, start, end);
  }

  onComplete(): void {
    this.#end('complete');
  }

  /** Returns false to pause the socket. */
  #onRead(count: number): boolean {
    if (this.#outcome !== undefined) return false;
    try {
      this.#parser.push(this.#read.subarray(0, count));
    } catch (error) {
      // Before the head, the error must fail the request, because the body has no reader yet.
      if (!this.#hasHead) this.#socket.destroy(error as Error);
      this.#end(error as Error);
    }
    const isFull = this.#isLent ? this.#filledBytes + READ_BYTES > CHUNK_BYTES : this.#reader === undefined;
    this.#isPaused = isFull && this.#hasHead && this.#outcome === undefined;
    if (this.#hasResult) this.#answerReader();
    return !this.#isPaused;
  }

  get #hasResult(): boolean {
    return this.#filledBytes > 0 || this.#outcome !== undefined;
  }

  #answerReader(): void {
    const reader = this.#reader;
    if (reader === undefined) return;
    this.#reader = undefined;
    // node:http has not seen the body, so it would leave the socket open.
    if (this.#outcome !== undefined) this.#socket.destroy();
    // A body with reused buffers yields its last bytes before an error, because a download can resume after
    // them.
    const hasLastBytes = this.#isLent && this.#filledBytes > 0;
    if (this.#outcome instanceof Error && !hasLastBytes) reader.reject(this.#outcome);
    else if (this.#filledBytes === 0) reader.resolve({ done: true, value: undefined });
    else reader.resolve({ done: false, value: this.#takeChunk() });
  }

  #takeChunk(): Buffer {
    const chunk = this.#filling.subarray(0, this.#filledBytes);
    this.#filledBytes = 0;
    if (!this.#isLent) return Buffer.from(chunk);
    [this.#filling, this.#handedOver] = [
      this.#handedOver ?? Buffer.allocUnsafeSlow(CHUNK_BYTES),
      this.#filling,
    ];
    this.#resume();
    return chunk;
  }

  #resume(): void {
    if (this.#isPaused) this.#socket.resume();
    this.#isPaused = false;
  }

  #end(outcome: 'complete' | Error): void {
    this.#outcome ??= outcome;
    this.#answerReader();
  }
}
