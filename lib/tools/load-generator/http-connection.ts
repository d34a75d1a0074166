/**
 * A minimal keep-alive HTTP connection that sends one request at a time. It uses as little CPU as possible,
 * so as not to distort a measurement.
 */
import { type ResponseHead, type ResponseListener, ResponseParser } from '../../base/response-parser.ts';
import type { RawConnect, RawConnection } from '../../env/network/raw-connection.ts';

export interface HttpAnswer {
  readonly head: ResponseHead;
  readonly body: string;
}

export class HttpConnection implements ResponseListener {
  readonly #url: string;
  readonly #hostLines: string;
  readonly #parser = new ResponseParser(this, { readsMany: true });
  #raw: RawConnection | undefined;
  #head: ResponseHead | undefined;
  #body = '';
  #waiting: PromiseWithResolvers<HttpAnswer> | undefined;
  #lost: Error | undefined;

  /**
   * Connects to a node.
   * @throws TransportError if the connection fails.
   */
  static async open(connect: RawConnect, url: string, accessToken?: string): Promise<HttpConnection> {
    const connection = new HttpConnection(url, accessToken);
    connection.#raw = await connect(url, {
      onBytes: (bytes) => connection.#take(bytes),
      onLost: (error) => connection.#lose(error),
    });
    return connection;
  }

  private constructor(url: string, accessToken: string | undefined) {
    this.#url = url;
    this.#hostLines = hostLines(url, accessToken);
  }

  /**
   * Sends a GET request.
   * @throws Error if the connection is lost.
   */
  get(target: string): Promise<HttpAnswer> {
    return this.#send(`GET ${target} HTTP/1.1\r\n${this.#hostLines}\r\n`);
  }

  /**
   * Writes a key. The value must be ASCII.
   * @throws Error unless the status is 200.
   */
  async set(key: string, value: string): Promise<HttpAnswer> {
    const answer = await this.#send(
      `POST /set/${key} HTTP/1.1\r\n${this.#hostLines}Content-Type: text/plain\r\nContent-Length: ` +
        `${value.length}\r\n\r\n${value}`,
    );
    if (answer.head.status !== 200) {
      throw new Error(`POST /set/${key} to ${this.#url} answered ${answer.head.status} ${answer.body}`);
    }
    return answer;
  }

  close(): void {
    this.#raw?.close();
    this.#lose(new Error('the connection was closed here'));
  }

  onHead(head: ResponseHead): void {
    this.#head = head;
    this.#body = '';
  }

  onContent(bytes: Buffer, start: number, end: number): void {
    this.#body += bytes.toString('latin1', start, end);
  }

  onComplete(): void {
    this.#waiting?.resolve({ head: this.#head!, body: this.#body });
  }

  #send(request: string): Promise<HttpAnswer> {
    if (this.#lost !== undefined) return Promise.reject(this.#lost);
    this.#waiting = Promise.withResolvers();
    this.#raw!.write([Buffer.from(request, 'latin1')]);
    return this.#waiting.promise;
  }

  #take(bytes: Buffer): void {
    try {
      this.#parser.push(bytes);
    } catch (error) {
      this.#lose(error as Error);
    }
  }

  #lose(error: Error): void {
    this.#lost ??= error;
    this.#waiting?.reject(error);
  }
}

/** Returns the Host header line, plus an Authorization line if there is an access token. */
export function hostLines(url: string, accessToken: string | undefined): string {
  return `Host: ${new URL(url).host}\r\n${accessToken === undefined ? '' : `Authorization: Bearer ${accessToken}\r\n`}`;
}
