/** Frames one response of HTTP/1.1, by the rules of RFC 9112, section 6.3. */

export interface ResponseListener {
  onHead(status: number, headers: ReadonlyMap<string, string>): void;
  onChunk(chunk: Uint8Array): void;
  /** @param isReusable whether the connection may carry another request. */
  onComplete(isReusable: boolean): void;
}

type State = 'head' | 'body' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailer' | 'complete';

const HEAD_BYTES_MAX = 64 * 1024;
const STATUS_LINE = /^HTTP\/1\.([01]) (\d{3})(?: |$)/;

export class ResponseParser {
  readonly #listener: ResponseListener;
  readonly #method: string;
  #state: State = 'head';
  /** The start of a head or a line whose end has not arrived. */
  #unread: Buffer | undefined;
  /** What is missing of the body or the chunk. It is infinite for a body that ends with the connection. */
  #missingBytes = 0;
  #isReusable = false;

  constructor(method: string, listener: ResponseListener) {
    this.#method = method;
    this.#listener = listener;
  }

  /** True if the end of the connection would complete the response. */
  get endsWithConnection(): boolean {
    return this.#missingBytes === Infinity;
  }

  /** @throws Error if the bytes are no valid response. */
  push(received: Uint8Array): void {
    const input = Buffer.concat(this.#unread === undefined ? [received] : [this.#unread, received]);
    this.#unread = undefined;
    let offset = 0;
    while (this.#state !== 'complete' && offset < input.length) {
      const isContent = this.#state === 'body' || this.#state === 'chunk';
      offset = isContent ? this.#takeContent(input, offset) : this.#takeText(input, offset);
    }
    if (this.#state === 'complete') this.#listener.onComplete(this.#isReusable && offset === input.length);
  }

  #takeContent(input: Buffer, offset: number): number {
    const end = Math.min(input.length, offset + this.#missingBytes);
    this.#missingBytes -= end - offset;
    if (this.#missingBytes === 0) this.#state = this.#state === 'body' ? 'complete' : 'chunk-end';
    this.#listener.onChunk(input.subarray(offset, end));
    return end;
  }

  #takeText(input: Buffer, offset: number): number {
    const terminator = this.#state === 'head' ? '\r\n\r\n' : '\r\n';
    const end = input.indexOf(terminator, offset, 'latin1');
    if (end >= 0) {
      this.#state = this.#stateAfter(input.toString('latin1', offset, end));
      return end + terminator.length;
    }
    this.#unread = input.subarray(offset);
    if (this.#unread.length > HEAD_BYTES_MAX) throw invalid('its head or a line is too long');
    if (this.#state === 'head' && !'HTTP/'.startsWith(this.#unread.toString('latin1', 0, 5))) {
      throw invalid('it has no status line');
    }
    return input.length;
  }

  #stateAfter(text: string): State {
    if (this.#state === 'head') return this.#readHead(text);
    if (this.#state === 'trailer') return text === '' ? 'complete' : 'trailer';
    if (this.#state === 'chunk-end') {
      if (text !== '') throw invalid('a chunk is longer than its size');
      return 'chunk-size';
    }
    if (!/^[\da-f]{1,12}(?:$|[ \t;])/i.test(text)) throw invalid('a chunk has no size');
    this.#missingBytes = Number.parseInt(text, 16);
    return this.#missingBytes === 0 ? 'trailer' : 'chunk';
  }

  #readHead(head: string): State {
    const lines = head.split('\r\n');
    const statusLine = STATUS_LINE.exec(lines.shift()!);
    if (statusLine === null) throw invalid('it has no status line');
    const status = Number(statusLine[2]);
    if (status < 200) return 'head';
    const headers = parseHeaders(lines);
    const hasBody = this.#method !== 'HEAD' && status !== 204 && status !== 304;
    const state = hasBody ? this.#beginBody(headers) : 'complete';
    this.#isReusable = statusLine[1] === '1' && !/close/i.test(headers.get('connection') ?? '');
    this.#listener.onHead(status, headers);
    return state;
  }

  #beginBody(headers: ReadonlyMap<string, string>): State {
    const encoding = headers.get('transfer-encoding');
    const length = headers.get('content-length');
    if (encoding?.toLowerCase() === 'chunked' && length === undefined) return 'chunk-size';
    if (encoding !== undefined || !/^\d{1,15}$/.test(length ?? '0')) throw invalid('its length is unclear');
    this.#missingBytes = Number(length ?? Infinity);
    return this.#missingBytes === 0 ? 'complete' : 'body';
  }
}

function parseHeaders(lines: readonly string[]): Map<string, string> {
  const headers = new Map<string, string>();
  for (const line of lines) {
    const colon = line.indexOf(':');
    if (colon < 1) throw invalid('a header has no name');
    const name = line.slice(0, colon).toLowerCase();
    const value = line.slice(colon + 1).trim();
    const earlier = headers.get(name);
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }
  return headers;
}

function invalid(reason: string): Error {
  return new Error(`the response is not valid HTTP: ${reason}`);
}
