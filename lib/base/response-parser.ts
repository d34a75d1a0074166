/**
 * Frames responses of HTTP/1.1, by the rules of RFC 9112, section 6.3. The client, the nodes' transport and the
 * load generator use it where `node:http` would cost too much. It skips interim responses, chunk extensions and
 * trailers.
 */

export interface ResponseListener {
  onHead(head: ResponseHead): void;
  /** Receives the body's next bytes, from `start` up to `end`. They are valid only during this call. */
  onContent(bytes: Buffer, start: number, end: number): void;
  /** @param isReusable whether the connection may carry another request. */
  onComplete(isReusable: boolean): void;
}

export interface ResponseParserOptions {
  /** The request's method. The response to `HEAD` has no body. */
  readonly method?: string;
  /** Makes the parser read one response after another. By default it ignores all bytes after the first. */
  readonly readsMany?: boolean;
}

type State = 'head' | 'body' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailer' | 'complete';

const HEAD_BYTES_MAX = 64 * 1024;
// Browsers load this file with the client, and they have no `Buffer`.
const HEAD_END = new TextEncoder().encode('\r\n\r\n');
const LINE_END = HEAD_END.subarray(2);
const HEX_DIGITS = [...new TextEncoder().encode('0123456789abcdef')];
const USUAL_SIZE_DIGITS_MAX = 6;
const STATUS_LINE = /^HTTP\/1\.[01] \d{3}(?: |\r\n|$)/;
const NAMELESS_HEADER = /\r\n(?![^:\r]+:)/;
const OTHER_HEADERS = /(?:\r\n(?!content-length|transfer-encoding|connection:.*close)[\w-]+:.*)*/.source;
/** Matches a valid head that has one length and keeps the connection open, as nearly all heads of a node do. */
const USUAL_HEAD = new RegExp(
  `^HTTP/1\\.1 \\d{3} .*${OTHER_HEADERS}\r\ncontent-length: (\\d{1,15})${OTHER_HEADERS}$`,
  'i',
);

export class ResponseParser {
  readonly #listener: ResponseListener;
  readonly #options: ResponseParserOptions;
  #state: State = 'head';
  /** The start of a head or a line whose end has not arrived. */
  #unread: Buffer | undefined;
  /** What is missing of the body or the chunk. It is infinite for a body that ends with the connection. */
  #missingBytes = 0;
  #isReusable = false;

  constructor(listener: ResponseListener, options: ResponseParserOptions) {
    this.#listener = listener;
    this.#options = options;
  }

  /** True if the end of the connection would complete the response. */
  get endsWithConnection(): boolean {
    return this.#missingBytes === Infinity;
  }

  /**
   * Takes the next bytes of the connection. The caller may overwrite them afterwards.
   * @throws Error if the bytes are no valid response.
   */
  push(received: Buffer): void {
    const input = this.#unread === undefined ? received : Buffer.concat([this.#unread, received]);
    this.#unread = undefined;
    for (let offset = 0; offset < input.length && this.#state !== 'complete';) {
      const isContent = this.#state === 'body' || this.#state === 'chunk';
      offset = isContent ? this.#takeContent(input, offset) : this.#takeText(input, offset);
      this.#reportIfComplete(offset < input.length);
    }
  }

  #takeContent(input: Buffer, offset: number): number {
    const end = Math.min(input.length, offset + this.#missingBytes);
    this.#missingBytes -= end - offset;
    if (this.#missingBytes === 0) this.#state = this.#state === 'body' ? 'complete' : 'chunk-end';
    this.#listener.onContent(input, offset, end);
    return end;
  }

  #takeText(input: Buffer, offset: number): number {
    const usualEnd = this.#takeUsualChunkLine(input, offset);
    if (usualEnd !== undefined) return usualEnd;
    const terminator = this.#state === 'head' ? HEAD_END : LINE_END;
    const end = input.indexOf(terminator, offset);
    if (end >= 0) {
      this.#state = this.#stateAfter(input.toString('latin1', offset, end));
      return end + terminator.length;
    }
    this.#unread = Buffer.from(input.subarray(offset));
    if (this.#unread.length > HEAD_BYTES_MAX) throw invalid('its head or a line is too long');
    if (this.#state === 'head' && !'HTTP/'.startsWith(this.#unread.toString('latin1', 0, 5))) {
      throw invalid('it has no status line');
    }
    return input.length;
  }

  /**
   * Takes the line before or after a chunk without making a string, because a replica gets four such lines
   * for each write. Returns undefined if the line is incomplete or has any other form.
   */
  #takeUsualChunkLine(input: Buffer, offset: number): number | undefined {
    const isSize = this.#state === 'chunk-size';
    if (!isSize && this.#state !== 'chunk-end') return undefined;
    let end = offset;
    let size = 0;
    for (; isSize && end < offset + USUAL_SIZE_DIGITS_MAX; end += 1) {
      const digit = HEX_DIGITS.indexOf(input[end] ?? 0);
      if (digit < 0) break;
      size = 16 * size + digit;
    }
    const endsLine = input[end] === LINE_END[0] && input[end + 1] === LINE_END[1];
    if (!endsLine || (isSize && size === 0)) return undefined;
    this.#missingBytes = size;
    this.#state = isSize ? 'chunk' : 'chunk-size';
    return end + LINE_END.length;
  }

  #reportIfComplete(hasMoreBytes: boolean): void {
    if (this.#state !== 'complete') return;
    const { readsMany = false } = this.#options;
    if (readsMany) this.#state = 'head';
    this.#listener.onComplete(this.#isReusable && (readsMany || !hasMoreBytes));
  }

  #stateAfter(text: string): State {
    if (this.#state === 'head') return this.#readHead(new ResponseHead(text));
    if (this.#state === 'trailer') return text === '' ? 'complete' : 'trailer';
    if (this.#state === 'chunk-end') {
      if (text !== '') throw invalid('a chunk is longer than its size');
      return 'chunk-size';
    }
    if (!/^[\da-f]{1,12}(?:$|[ \t;])/i.test(text)) throw invalid('a chunk has no size');
    this.#missingBytes = Number.parseInt(text, 16);
    return this.#missingBytes === 0 ? 'trailer' : 'chunk';
  }

  #readHead(head: ResponseHead): State {
    const { status, text } = head;
    // One match costs far less than the separate checks and look-ups, and the load generator needs that.
    const usualLength = USUAL_HEAD.exec(text)?.[1];
    if (usualLength === undefined) checkHead(text);
    if (status < 200) return 'head';
    const hasBody = this.#options.method !== 'HEAD' && status !== 204 && status !== 304;
    const length = hasBody ? (usualLength ?? lengthOf(head)) : 0;
    this.#isReusable = usualLength !== undefined || keepsConnection(head);
    this.#listener.onHead(head);
    if (length === 'chunked') return 'chunk-size';
    this.#missingBytes = Number(length);
    return this.#missingBytes === 0 ? 'complete' : 'body';
  }
}

/** A response's status and headers. It looks a header up only on demand, because callers need few of them. */
export class ResponseHead {
  /** The status line and the header lines, decoded as Latin-1, without the last line's end. */
  readonly text: string;
  readonly status: number;
  #lowerCase: string | undefined;

  constructor(text: string) {
    this.text = text;
    this.status = Number(text.slice(9, 12));
  }

  /** Returns a header's value, or its values joined by commas. `name` must be in lower case. */
  get(name: string): string | undefined {
    this.#lowerCase ??= this.text.toLowerCase();
    const label = `\r\n${name}:`;
    let joined: string | undefined;
    for (let at = this.#lowerCase.indexOf(label); at >= 0; at = this.#lowerCase.indexOf(label, at + 1)) {
      const end = this.text.indexOf('\r\n', at + 1);
      const value = this.text.slice(at + label.length, end < 0 ? undefined : end).trim();
      joined = joined === undefined ? value : `${joined}, ${value}`;
    }
    return joined;
  }
}

function checkHead(text: string): void {
  if (!STATUS_LINE.test(text)) throw invalid('it has no status line');
  if (NAMELESS_HEADER.test(text)) throw invalid('a header has no name');
}

/** Returns the length of the body. It is infinite for a body that ends with the connection. */
function lengthOf(head: ResponseHead): number | 'chunked' {
  const encoding = head.get('transfer-encoding');
  const length = head.get('content-length');
  if (encoding?.toLowerCase() === 'chunked' && length === undefined) return 'chunked';
  if (encoding !== undefined || !/^\d{1,15}$/.test(length ?? '0')) throw invalid('its length is unclear');
  return Number(length ?? Infinity);
}

function keepsConnection(head: ResponseHead): boolean {
  return head.text.startsWith('HTTP/1.1') && !/close/i.test(head.get('connection') ?? '');
}

function invalid(reason: string): Error {
  return new Error(`the response is not valid HTTP: ${reason}`);
}
