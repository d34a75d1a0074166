/**
 * A minimal keep-alive HTTP connection that sends one request at a time. It uses as little CPU as possible,
 * so as not to distort a measurement.
 */
import type { RawConnect, RawConnection } from '../../env/network/raw-connection.ts';

export interface HttpAnswer {
  readonly status: number;
  /** The status line and headers. Like the body, they are decoded as Latin-1. */
  readonly head: string;
  readonly body: string;
}

export class HttpConnection {
  readonly #url: string;
  readonly #hostLines: string;
  #raw: RawConnection | undefined;
  #received = '';
  #waiting: PromiseWithResolvers<HttpAnswer> | undefined;
  #lost: Error | undefined;

  /**
   * Connects to a node.
   * @throws TransportError if the connection fails.
   */
  static async open(connect: RawConnect, url: string, accessToken?: string): Promise<HttpConnection> {
    const connection = new HttpConnection(url, accessToken);
    connection.#raw = await connect(url, {
      onBytes: (bytes) => connection.#take(bytes.toString('latin1')),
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
    if (answer.status !== 200) {
      throw new Error(`POST /set/${key} to ${this.#url} answered ${answer.status} ${answer.body}`);
    }
    return answer;
  }

  close(): void {
    this.#raw?.close();
    this.#lose(new Error('the connection was closed here'));
  }

  #send(request: string): Promise<HttpAnswer> {
    if (this.#lost !== undefined) return Promise.reject(this.#lost);
    this.#waiting = Promise.withResolvers();
    this.#raw!.write([Buffer.from(request, 'latin1')]);
    return this.#waiting.promise;
  }

  #take(text: string): void {
    this.#received += text;
    const headEnd = this.#received.indexOf('\r\n\r\n');
    if (headEnd < 0) return;
    const head = this.#received.slice(0, headEnd);
    const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1];
    if (length === undefined) {
      this.#lose(new Error(`an answer of ${this.#url} without Content-Length`));
      return;
    }
    const bodyStart = headEnd + 4;
    const bodyEnd = bodyStart + Number(length);
    if (this.#received.length < bodyEnd) return;
    const body = this.#received.slice(bodyStart, bodyEnd);
    this.#received = this.#received.slice(bodyEnd);
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.resolve({ status: Number(head.slice(9, 12)), head, body });
  }

  #lose(error: Error): void {
    this.#lost ??= error;
    this.#waiting?.reject(error);
    this.#waiting = undefined;
  }
}

/** Returns the Host header line, plus an Authorization line if there is an access token. */
export function hostLines(url: string, accessToken: string | undefined): string {
  return `Host: ${new URL(url).host}\r\n${accessToken === undefined ? '' : `Authorization: Bearer ${accessToken}\r\n`}`;
}

/** Returns the value of a header, or undefined if it is missing. `name` must be in lower case. */
export function headerOf({ head }: HttpAnswer, name: string): string | undefined {
  return head
    .split('\r\n')
    .find((line) => line.slice(0, name.length + 1).toLowerCase() === `${name}:`)
    ?.slice(name.length + 1)
    .trim();
}
