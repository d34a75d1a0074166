/**
 * The nodes that a client knows, and the attempts of one request on them. Reads stay with one node until it
 * fails. Writes go to the primary once that is found; until then any node forwards them. A write has the same
 * idempotency key in all attempts, so it happens once.
 */
import { CodedError } from '../base/coded-error.ts';
import { textOf } from './body.ts';
import type { CallOptions } from './call-types.ts';
import type { CallRequest } from './calls.ts';
import { OutcomeUnknown, refusalOf } from './errors.ts';
import { Deadline, msOf, sleep } from './time.ts';

export interface NodesOptions {
  /** An access token, without its scope. */
  readonly token?: string | undefined;
  /**
   * A file with one token, as `shiplog token` writes it. It is read again when a node refuses the token. Not
   * in browsers.
   */
  readonly tokenFile?: string | undefined;
  /** The deadline of each call, with all its attempts. Default: `15s`. */
  readonly timeout?: string | undefined;
  /** In place of the global one, for instance to trust another CA. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/**
 * Reads an answer with status 200 or 404. The deadline ends the exchange: this function cancels it when that
 * is over.
 */
type Take<Result> = (response: Response, deadline: Deadline) => Result | Promise<Result>;

/** A node that says nothing for so long is left for the next one, which gets twice the time. */
const FIRST_PATIENCE_MS = 2_000;
const PAUSE_MS_MAX = 500;

export class Nodes {
  readonly #urls: readonly string[];
  readonly #options: NodesOptions;
  readonly #timeoutMs: number;
  /** With a count, it makes idempotency keys. */
  readonly #id = crypto.getRandomValues(new Uint32Array(4)).join('.');
  #writeCount = 0;
  #reader: string;
  #writer: string;
  #searchedMs = -Infinity;
  #token: string | undefined;

  constructor(urls: readonly string[], options: NodesOptions) {
    if (urls.length === 0 || !urls.every((url) => /^https?:\/\/./.test(url))) {
      throw new CodedError('bad-config', 'expected URLs like http://127.0.0.1:4455');
    }
    this.#urls = urls.map((url) => url.replace(/\/$/, ''));
    this.#options = options;
    this.#timeoutMs = msOf(options.timeout ?? '15s');
    this.#reader = this.#writer = this.#urls[0]!;
    this.#token = options.token;
  }

  timeoutMsOf({ timeout }: CallOptions): number {
    return timeout === undefined ? this.#timeoutMs : msOf(timeout);
  }

  /**
   * Tries until a node answers or refuses for good.
   * @param min the position that a read has to show.
   * @throws the refusal, or the signal's reason. At the deadline: OutcomeUnknown, else the last refusal, else
   * `timeout`.
   */
  async send<Result>(
    request: CallRequest,
    options: CallOptions,
    min: string | undefined,
    take: Take<Result>,
  ): Promise<Result> {
    const { signal } = options;
    const { isWrite } = request;
    const endMs = performance.now() + this.timeoutMsOf(options);
    const headers: Record<string, string> = { ...request.headers };
    if (isWrite) headers['idempotency-key'] = `${this.#id}-${(this.#writeCount += 1)}`;
    else if (min !== undefined) headers['shiplog-min-position'] = min;
    if (isWrite && this.#writeCount === 1) this.findPrimary();
    if (this.#token === undefined && this.#options.tokenFile !== undefined) await this.#readToken();
    let timeoutMs = FIRST_PATIENCE_MS;
    let mayBeWritten = false;
    for (let attempt = 1; ; attempt += 1) {
      const url = isWrite ? this.#writer : this.#reader;
      const token = this.#token;
      if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
      const deadline = new Deadline(Math.max(0, Math.min(timeoutMs, endMs - performance.now())), signal);
      try {
        return await take(await this.#attempt(url, request, headers, deadline.signal, attempt), deadline);
      } catch (cause) {
        deadline.cancel();
        signal?.throwIfAborted();
        if (deadline.signal.aborted) timeoutMs *= 2;
        const error =
          cause instanceof CodedError
            ? cause
            : new CodedError('timeout', `no answer from ${url}: ${String((cause as Error).cause ?? cause)}`, {
                status: 504,
                cause,
              });
        // A write that a failover has lost is in no history any more, and neither is its idempotency key.
        const isPassing =
          (error.status >= 500 && error.code !== 'disk-full') ||
          error.status === 408 ||
          (isWrite && error.code === 'position-lost');
        if (!isPassing && !(error.status === 401 && (await this.#readToken()) !== token)) throw error;
        mayBeWritten ||=
          error.status >= 500 &&
          error.status !== 503 &&
          (cause as { cause?: { code?: string } }).cause?.code !== 'ECONNREFUSED';
        this.leave(url, isWrite);
        const pauseMs =
          attempt % this.#urls.length === 0
            ? Math.min(PAUSE_MS_MAX, 20 * attempt) * (0.5 + Math.random())
            : 0;
        if (performance.now() + pauseMs + 1 >= endMs) {
          throw isWrite && mayBeWritten
            ? new OutcomeUnknown('outcome-unknown', `the write may have happened: ${error.message}`, {
                status: 504,
                cause,
              })
            : error;
        }
        if (pauseMs > 0) await sleep(pauseMs, signal);
      }
    }
  }

  /** The next request goes to another node than this one. */
  leave(url = this.#reader, isWrite = false): void {
    const next = this.#urls[(this.#urls.indexOf(url) + 1) % this.#urls.length]!;
    if (!isWrite && this.#reader === url) this.#reader = next;
    if (!isWrite || this.#writer !== url) return;
    this.#writer = next;
    this.findPrimary();
  }

  /** Asks all nodes, beside the requests that are under way. */
  findPrimary(): void {
    if (this.#urls.length === 1 || performance.now() - this.#searchedMs < PAUSE_MS_MAX) return;
    this.#searchedMs = performance.now();
    for (const url of this.#urls) {
      (this.#options.fetch ?? fetch)(`${url}/primary`, {
        method: 'HEAD',
        signal: AbortSignal.timeout(PAUSE_MS_MAX),
      }).then(
        ({ ok }) => ok && (this.#writer = url),
        () => {},
      );
    }
  }

  async #attempt(
    url: string,
    { method, target, body }: CallRequest,
    headers: Record<string, string>,
    signal: AbortSignal,
    attempt: number,
  ): Promise<Response> {
    // `fetch` drops the token at a redirect, so those are followed here. A request that allows none saves it
    // a copy of the body.
    const response = await (this.#options.fetch ?? fetch)(url + target, {
      method,
      headers,
      body: body ?? null,
      signal,
      window: null,
      redirect: attempt === 1 ? 'error' : 'manual',
    });
    const { status } = response;
    if (status === 200 || status === 404) return response;
    const text = await textOf(response, signal);
    if (status !== 307) throw refusalOf(status, text, response.headers.get('retry-after'));
    const { origin, protocol } = new URL(response.headers.get('location')!);
    if (url.startsWith(protocol)) this.#writer = origin;
    throw new CodedError('not-primary', text, { status: 503 });
  }

  async #readToken(): Promise<string | undefined> {
    const { tokenFile } = this.#options;
    if (tokenFile === undefined) return this.#token;
    const text = await process.getBuiltinModule('node:fs/promises').readFile(tokenFile, 'utf8');
    return (this.#token = /(\S+)\s*$/m.exec(text.replace(/#.*/g, ''))?.[1]);
  }
}
