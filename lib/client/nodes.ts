/**
 * Chooses a node for each request, and retries on the other nodes.
 *
 * - Reads stay with one node until that node fails.
 * - Writes go to the primary. Until the client has found the primary, they go to any node, which forwards
 *   them.
 *
 * Every attempt of a write carries the same idempotency key, so the write happens at most once.
 */
import { CodedError } from '../base/coded-error.ts';
import { textOf } from './body.ts';
import type { CallOptions } from './call-types.ts';
import type { CallRequest } from './calls.ts';
import { OutcomeUnknown, refusalOf } from './errors.ts';
import { Deadline, msOf, sleep } from './time.ts';

export interface NodesOptions {
  /** The secret of an access token, without the scope name that precedes it in a token file. */
  readonly token?: string | undefined;
  /**
   * The path of a file with one token, as `shiplog token` writes it. The client rereads the file when a node
   * refuses the token. Browsers do not support this option.
   */
  readonly tokenFile?: string | undefined;
  /** The time limit for each call, including all retries. Default: `15s`. */
  readonly timeout?: string | undefined;
  /** Replaces the global `fetch`, for instance to trust another CA. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/**
 * Reads a response with status 200 or 404. The function must cancel `deadline` once it has read the body.
 * Until then, the deadline keeps running and can abort the request.
 */
type Take<Result> = (response: Response, deadline: Deadline) => Result | Promise<Result>;

/** The time limit for a call's first attempt. The limit doubles after each attempt that times out. */
const FIRST_ATTEMPT_TIMEOUT_MS = 2_000;
const PAUSE_MS_MAX = 500;

export class Nodes {
  readonly #urls: readonly string[];
  readonly #options: NodesOptions;
  readonly #timeoutMs: number;
  /** This random id and the write count together form each write's idempotency key. */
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
   * Sends a request, and retries until a node responds with success or a permanent error.
   * @param min the earliest position that a read may show.
   * @throws one of these:
   * - the node's error, if it is permanent
   * - the signal's reason, if the signal aborts
   * - OutcomeUnknown, if time runs out and a write may have happened
   * - the last attempt's error, if time runs out otherwise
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
    let timeoutMs = FIRST_ATTEMPT_TIMEOUT_MS;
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
        // Retry after:
        // - a timeout
        // - a server error, except a full disk
        // - a write that a failover discarded. The first attempt left no trace, so the write cannot apply
        //   twice.
        const isTransient =
          (error.status >= 500 && error.code !== 'disk-full') ||
          error.status === 408 ||
          (isWrite && error.code === 'position-lost');
        if (!isTransient && !(error.status === 401 && (await this.#readToken()) !== token)) throw error;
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

  /**
   * Stops using the node at `url`, and moves on to the next node. This affects writes if `isWrite` is true,
   * and reads otherwise. It does nothing if another call has already moved on.
   */
  leave(url = this.#reader, isWrite = false): void {
    const next = this.#urls[(this.#urls.indexOf(url) + 1) % this.#urls.length]!;
    if (!isWrite && this.#reader === url) this.#reader = next;
    if (!isWrite || this.#writer !== url) return;
    this.#writer = next;
    this.findPrimary();
  }

  /**
   * Asks all nodes in the background whether they are the primary, and directs later writes to the one that
   * is.
   */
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
    // Never let `fetch` follow a redirect, because it would drop the access token.
    // - The first attempt uses `'error'`, which is faster: `fetch` need not copy the body. A redirect makes
    //   this attempt fail.
    // - Retries use `'manual'`, so that the client sees the redirect and can follow it itself.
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
