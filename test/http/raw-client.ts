/** A client that sends exactly the bytes it is told to, and reads answers one by one. */
import { type Socket, connect } from 'node:net';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';

export interface RawAnswer {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export class RawClient {
  readonly socket: Socket;
  #received: Buffer = Buffer.alloc(0);
  /** These chunks follow `#received`. Joining each at once would copy a large answer hundreds of times. */
  readonly #chunks: Buffer[] = [];
  /** The answer that has begun needs this many more bytes. */
  #missingBytes = 0;
  #ended = false;
  #wake: () => void = () => {};

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk);
      this.#missingBytes -= chunk.length;
      if (this.#missingBytes <= 0) this.#wake();
    });
    const onEnd = (): void => {
      this.#ended = true;
      this.#wake();
    };
    socket.on('end', onEnd).on('close', onEnd).on('error', onEnd);
  }

  /** @param tls where the server speaks HTTPS. */
  static async open(port: number, tls?: ConnectionOptions): Promise<RawClient> {
    const address = { port, host: '127.0.0.1', allowHalfOpen: true };
    const socket = tls === undefined ? connect(address) : connectSecurely({ ...address, ...tls });
    await new Promise<void>((resolve, reject) =>
      socket.once(tls === undefined ? 'connect' : 'secureConnect', resolve).once('error', reject),
    );
    return new RawClient(socket);
  }

  /** Resolves once the kernel has the bytes; false where the connection broke meanwhile. */
  async send(bytes: string | Buffer): Promise<boolean> {
    if (this.socket.destroyed) return false;
    return await new Promise((resolve) => {
      const onClose = (): void => resolve(false);
      this.socket.once('close', onClose);
      this.socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes, (error) => {
        this.socket.off('close', onClose);
        resolve(error === null || error === undefined);
      });
    });
  }

  /** The next answer; undefined where the connection ends without one. */
  async answer(options: { readonly bodiless?: boolean } = {}): Promise<RawAnswer | undefined> {
    for (;;) {
      const parsed = this.#parse(options.bodiless ?? false);
      if (parsed !== undefined) return parsed;
      if (this.#ended) return undefined;
      await this.#more();
    }
  }

  /**
   * Resolves once the server has ended its side; with what came before that and was not read as an answer.
   */
  async ended(): Promise<string> {
    while (!this.#ended) await this.#more();
    this.#joinChunks();
    return this.#received.toString('latin1');
  }

  close(): void {
    this.socket.destroy();
  }

  #more(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #joinChunks(): void {
    if (this.#chunks.length > 0) this.#received = Buffer.concat([this.#received, ...this.#chunks.splice(0)]);
  }

  #parse(bodiless: boolean): RawAnswer | undefined {
    this.#joinChunks();
    const end = this.#received.indexOf('\r\n\r\n');
    if (end === -1) return undefined;
    const [statusLine, ...lines] = this.#received.toString('latin1', 0, end).split('\r\n');
    const status = Number(/^HTTP\/1\.1 (\d{3})/.exec(statusLine!)?.[1]);
    const headers: Record<string, string> = {};
    for (const line of lines) {
      const colon = line.indexOf(':');
      headers[line.slice(0, colon).toLowerCase()] = line.slice(colon + 1).trim();
    }
    const rest = this.#received.subarray(end + 4);
    if (bodiless || status < 200 || status === 304) return this.#taken({ status, headers, body: '' }, rest);

    const length = Number(headers['content-length'] ?? 0);
    this.#missingBytes = length - rest.length;
    if (this.#missingBytes > 0) return undefined;
    return this.#taken({ status, headers, body: rest.toString('utf8', 0, length) }, rest.subarray(length));
  }

  #taken(answer: RawAnswer, rest: Buffer): RawAnswer {
    this.#received = rest;
    return answer;
  }
}
