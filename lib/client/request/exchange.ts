/**
 * One HTTP request to a node, and its response. Every request of both clients is an exchange. It follows
 * redirects, applies timeouts and keeps secrets out of errors, but never retries.
 */
import { CodedError } from '../../base/coded-error.ts';
import { TransportError } from '../../env/network/transport.ts';
import { refusalOf } from '../errors.ts';
import { Countdown } from '../time/countdown.ts';
import type { Channel, HttpRequest, HttpResponse, ResponseHeaders } from './channel.ts';
import { REDIRECTS_MAX, REDIRECT_STATUS, redirectTargetOf } from './redirect.ts';
import { RequestAbort } from './request-abort.ts';
import { withoutSecrets } from './secrets.ts';

export interface ExchangeOptions {
  /** The time limit for the request and its whole response. */
  readonly totalMs?: number;
  /** The time limit for the response's headers. */
  readonly headMs?: number;
  /** The longest silence that is tolerated while the response's body is being read. */
  readonly idleMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** The access token to send. A channel may add a token of its own instead. */
  readonly token?: string | undefined;
  /** If true, a redirect is an error. Set this for a request that is meant for one particular node. */
  readonly refusesRedirects?: boolean;
}

/** This is enough for a page of keys with the largest values, even after JSON escaping. */
const BODY_BYTES_MAX = 128 * 1024 * 1024;
const UTF8 = new TextDecoder();

/**
 * After `send` has resolved, the caller must either read the body (with `text`, `bytes`, `chunks` or
 * `refusal`) or call `abort`.
 */
export class Exchange {
  readonly #channel: Channel;
  readonly #options: ExchangeOptions;
  readonly #abort = new RequestAbort();
  readonly #silence: Countdown;
  #silenceMs = 0;
  #total: Countdown | undefined;
  #url: string;
  #response: HttpResponse | undefined;

  constructor(channel: Channel, url: string, options: ExchangeOptions) {
    this.#channel = channel;
    this.#url = url;
    this.#options = options;
    this.#silence = new Countdown(channel.timers, () =>
      this.abort(new Error(`nothing happened for ${this.#silenceMs} ms`)),
    );
  }

  /** The URL of the node that got the request last. A redirect changes this URL. */
  get url(): string {
    return this.#url;
  }

  get status(): number {
    return this.#response!.status;
  }

  get headers(): ResponseHeaders {
    return this.#response!.headers;
  }

  /**
   * Sends the request, and resolves when the headers of the final response have arrived, whatever the status.
   * @throws TransportError if no response arrives; ShiplogError for a redirect that must not be followed.
   */
  async send(request: HttpRequest): Promise<void> {
    const { token, headMs } = this.#options;
    const authorized =
      token === undefined
        ? request
        : { ...request, headers: { ...request.headers, authorization: `Bearer ${token}` } };
    this.#begin();
    try {
      for (let redirects = 0; ; redirects += 1) {
        this.#tolerateSilence(headMs);
        this.#response = await this.#channel.send(this.#url, authorized, this.#abort);
        const target = this.#redirectTarget();
        if (target === undefined) return;
        // Read the redirect's body to its end, so that the connection can be used again.
        await this.#readBody();
        if (redirects === REDIRECTS_MAX) throw this.#circleError();
        this.#url = target;
      }
    } catch (error) {
      this.abort(error);
      throw this.#redacted(error);
    }
  }

  /** Like `send`, but throws the node's error unless the response has status 200. */
  async sendExpectingOk(request: HttpRequest): Promise<void> {
    await this.send(request);
    if (this.status !== 200) throw await this.refusal();
  }

  async text(): Promise<string> {
    return UTF8.decode(await this.bytes());
  }

  /** Reads the whole body. The result may be a view of a larger buffer. */
  async bytes(): Promise<Uint8Array> {
    try {
      const body = this.#response!.takeWholeBody?.() ?? (await this.#readBody());
      this.#end();
      return body;
    } catch (error) {
      this.abort(error);
      throw this.#redacted(error);
    }
  }

  /** Reads the body of an error response, and returns the error that the body describes. */
  async refusal(): Promise<CodedError> {
    return this.refusalIn(await this.text());
  }

  /** Works like `refusal`, for a body that has been read. */
  refusalIn(body: string): CodedError {
    return refusalOf(this.status, body, this.headers.get('retry-after'), this.#options.token);
  }

  /**
   * Yields the body as it arrives. Leaving the loop early drops the connection.
   * @param idleMs returns the longest tolerated silence before the next chunk. The time that the caller
   * spends on a chunk does not count.
   */
  async *chunks(idleMs = () => this.#options.idleMs): AsyncGenerator<Uint8Array, void> {
    let isComplete = false;
    try {
      this.#tolerateSilence(idleMs());
      for await (const chunk of this.#response!.body) {
        this.#silence.stop();
        yield chunk;
        this.#tolerateSilence(idleMs());
      }
      isComplete = true;
    } catch (error) {
      throw this.#redacted(error);
    } finally {
      if (isComplete) this.#end();
      else this.abort(new Error('the reader left the body early'));
    }
  }

  /** Restarts the timeout for a silent node. An upload calls this whenever the node accepts more data. */
  noteProgress(): void {
    if (this.#silence.isRunning) this.#silence.start(this.#silenceMs);
  }

  /** Drops the connection. A pending `send` or read of the body fails with a TransportError. */
  abort(reason: unknown): void {
    this.#end();
    this.#abort.abort(reason);
  }

  #begin(): void {
    const { totalMs, signal } = this.#options;
    if (totalMs !== undefined) {
      this.#total = new Countdown(this.#channel.timers, () =>
        this.abort(new Error(`no answer within ${totalMs} ms`)),
      );
      this.#total.start(totalMs);
    }
    signal?.addEventListener('abort', this.#followSignal);
    if (signal?.aborted === true) this.#followSignal();
  }

  #end(): void {
    this.#silence.stop();
    this.#total?.stop();
    this.#options.signal?.removeEventListener('abort', this.#followSignal);
  }

  readonly #followSignal = (): void => this.abort(this.#options.signal!.reason);

  #tolerateSilence(ms: number | undefined): void {
    if (ms === undefined) return;
    this.#silenceMs = ms;
    this.#silence.start(ms);
  }

  #redirectTarget(): string | undefined {
    if (this.status !== REDIRECT_STATUS || this.#options.refusesRedirects === true) return undefined;
    const maySendToken = this.#options.token !== undefined || this.#channel.addsNoToken?.() !== true;
    return redirectTargetOf(this.#url, this.headers.get('location'), { maySendToken });
  }

  #circleError(): CodedError {
    const message = `the nodes redirect in a circle, the last one was ${this.#url}`;
    return new CodedError('peer-protocol', message, { status: 502, extra: { status: REDIRECT_STATUS } });
  }

  async #readBody(): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    let sizeBytes = 0;
    this.#tolerateSilence(this.#options.idleMs);
    for await (const chunk of this.#response!.body) {
      this.noteProgress();
      chunks.push(chunk);
      sizeBytes += chunk.length;
      if (sizeBytes > BODY_BYTES_MAX) {
        throw new TransportError(`the body is larger than ${BODY_BYTES_MAX} bytes`, { mayHaveArrived: true });
      }
    }
    return chunks.length === 1 ? chunks[0]! : joined(chunks, sizeBytes);
  }

  /**
   * If a TransportError's message holds a secret, returns a masked copy. That has no `cause`, which may hold
   * the same secret.
   */
  #redacted(error: unknown): unknown {
    if (!(error instanceof TransportError)) return error;
    const message = withoutSecrets(error.message, this.#options.token);
    if (message === error.message) return error;
    const { mayHaveArrived, involvesTls } = error;
    return new TransportError(message, { mayHaveArrived, involvesTls });
  }
}

function joined(chunks: readonly Uint8Array[], sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes);
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}
