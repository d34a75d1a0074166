/** Uploads lines to `POST /import`, and finds out how many the cluster has stored, even after a failure. */
import { isErrorCode, isShiplogError, ShiplogError } from '../../base/errors.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ALLOW_EMPTY_HEADER } from '../../protocol/import-headers.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type Transport, TransportError } from '../../env/network/transport.ts';
import { NO_DRY_RUN } from '../calls/arguments.ts';
import { httpStatusOf, parseJson, protocolError } from '../errors.ts';
import { Exchange, type ExchangeOptions } from '../request/exchange.ts';
import { jsonLines } from '../request/json-lines.ts';
import { REDIRECT_STATUS } from '../request/redirect.ts';
import { isResponseLost } from './lost-response.ts';
import { probePrimary } from './probe-primary.ts';
import { transportChannel } from './transport-channel.ts';

export interface ImportUploadOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  /** The URL of any node. A replica redirects the upload to the primary. */
  readonly url: string;
  /** Identifies the import, so that the client can ask for its result after a broken connection. */
  readonly id: string;
  readonly skip: number;
  readonly ack?: AckLevel;
  readonly lines: AsyncIterable<Uint8Array>;
  /** Aborts the import. The client still asks the node how many lines it has stored. */
  readonly leave?: AbortSignal;
}

export interface ImportAccount {
  /** How many lines from the start of the input the cluster has stored, or the import has skipped. */
  readonly lines: number;
  /** The position of the last stored line, or null if the node has reported none. */
  readonly position: string | null;
  /**
   * False if the client could not get the node's final count. The cluster may then have stored more than
   * `lines` lines, but not fewer.
   */
  readonly isExact: boolean;
  /**
   * The number of the last line that the node tried to commit. The lines from `lines + 1` through this line
   * may or may not have been stored.
   */
  readonly uncertainThroughLine?: number;
  /** The number of the line that caused the failure. */
  readonly line?: number;
  /** The undo through `position` that reverts this upload and nothing else, if the node has named one. */
  readonly undo?: { readonly prefix: string; readonly to: string };
}

export interface ImportEnd {
  readonly account: ImportAccount;
  /** Why the import failed, or undefined if all lines were stored. */
  readonly error: Error | undefined;
}

const IDLE_MS_MAX = 75_000;
const ASK_MS_MAX = 10_000;
const ASK_INTERVAL_MS = 200;

export class ImportUpload {
  readonly #options: ImportUploadOptions;
  #url: string;
  #account: ImportAccount;
  #positionBefore: string | undefined;
  #sourceError: Error | undefined;

  constructor(options: ImportUploadOptions) {
    NO_DRY_RUN(options, 'an option of ImportUpload');
    this.#options = options;
    this.#url = options.url;
    this.#account = { lines: options.skip, position: null, isExact: true };
  }

  /** The position that the primary had before the upload began. */
  get positionBefore(): string | undefined {
    return this.#positionBefore;
  }

  /** The progress that the node has reported so far. */
  get account(): ImportAccount {
    return this.#account;
  }

  /** The error that reading the input threw, if any. A retry with the same input would fail the same way. */
  get sourceError(): Error | undefined {
    return this.#sourceError;
  }

  /**
   * Runs the import. A failure after the upload has begun is returned in the result.
   * @throws the node's ShiplogError, a TransportError or the input's error, if no input has been sent yet.
   */
  async run(): Promise<ImportEnd> {
    await this.#findPrimary();
    const { leave, lines } = this.#options;
    const source = lines[Symbol.asyncIterator]();
    const first = source.next();
    try {
      if (!(await this.#awaitFirstLine(first))) {
        return { account: this.#account, error: leave!.reason as Error };
      }
      const limits = { headMs: IDLE_MS_MAX, idleMs: IDLE_MS_MAX, signal: leave };
      const exchange = this.#exchange({ ...limits, refusesRedirects: true });
      return await this.#sendOrAsk(this.#lines(source, first, exchange), exchange);
    } finally {
      // Do not await this, because the input may be blocked in a read that never ends.
      source.return?.().catch(() => {});
    }
  }

  /** The real upload must not be redirected, because input from a pipe can't be read a second time. */
  async #findPrimary(): Promise<void> {
    const exchange = this.#exchange({ headMs: ASK_MS_MAX, idleMs: ASK_MS_MAX, signal: this.#options.leave });
    try {
      this.#positionBefore = await probePrimary(exchange, this.#query());
    } catch (error) {
      const isEndlessRedirect = isShiplogError(error) && httpStatusOf(error) === REDIRECT_STATUS;
      throw isEndlessRedirect ? new ShiplogError('no-primary', error.message) : error;
    }
    this.#url = exchange.url;
  }

  /**
   * The first line can take minutes, as from an export. The request must not start earlier, because the node
   * may time out an idle one.
   * @returns false if the import was aborted.
   * @throws the input's error.
   */
  #awaitFirstLine(first: Promise<unknown>): Promise<boolean> {
    const { leave } = this.#options;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => resolve(false);
      const onReady = (): void => {
        leave?.removeEventListener('abort', onAbort);
        resolve(true);
      };
      const onFailed = (error: Error): void => {
        leave?.removeEventListener('abort', onAbort);
        reject(error);
      };
      leave?.addEventListener('abort', onAbort, { once: true });
      if (leave?.aborted === true) onAbort();
      first.then(onReady, onFailed);
    });
  }

  async #sendOrAsk(lines: AsyncIterable<Uint8Array>, exchange: Exchange): Promise<ImportEnd> {
    const { leave } = this.#options;
    try {
      const { account, error } = await this.#send(lines, exchange);
      return { account, error: this.#sourceError ?? error };
    } catch (error) {
      // The upload broke off before the node said how many lines it has stored.
      return {
        account: await this.#pollResult(),
        error: (leave?.aborted === true ? leave.reason : error) as Error,
      };
    }
  }

  async #send(lines: AsyncIterable<Uint8Array>, exchange: Exchange): Promise<ImportEnd> {
    const { skip, id } = this.#options;
    const query = this.#query({ id, ...(skip > 0 && { skip: String(skip) }) });
    await exchange.send({
      method: 'POST',
      target: `/import${query}`,
      headers: { 'content-type': 'application/x-ndjson', [ALLOW_EMPTY_HEADER]: 'true' },
      body: lines,
    });
    if (exchange.status !== 200) {
      const error = await exchange.refusal();
      // A proxy's error does not say how many lines were stored, so the caller has to ask the node.
      if (isResponseLost(error)) throw error;
      this.#note(error.extra, true);
      return { account: this.#account, error };
    }
    for await (const document of jsonLines(exchange.chunks())) {
      const { type, code, message, ...account } = document as Record<string, unknown>;
      this.#note(account, type !== 'progress');
      if (type === 'done') return { account: this.#account, error: undefined };
      if (type === 'failed') return { account: this.#account, error: errorOf(code, message) };
    }
    throw protocolError('the answer ended before it said how the import did');
  }

  /**
   * If reading the input fails, the body ends normally, so that the node still stores and reports the earlier
   * lines.
   */
  async *#lines(
    source: AsyncIterator<Uint8Array>,
    first: Promise<IteratorResult<Uint8Array>>,
    exchange: Exchange,
  ): AsyncGenerator<Uint8Array> {
    for (let next = await first; next.done !== true;) {
      exchange.noteProgress();
      yield next.value;
      try {
        next = await source.next();
      } catch (error) {
        this.#sourceError = error as Error;
        return;
      }
    }
  }

  #note(
    { lines, position, line, uncertainThroughLine, undo }: Readonly<Record<string, unknown>>,
    isExact: boolean,
  ): void {
    if (typeof lines !== 'number') return;
    const { prefix, to } = (undo ?? {}) as Readonly<Record<string, unknown>>;
    this.#account = {
      lines,
      position: typeof position === 'string' ? position : this.#account.position,
      isExact,
      ...(typeof line === 'number' && { line }),
      ...(typeof uncertainThroughLine === 'number' && { uncertainThroughLine }),
      ...(typeof prefix === 'string' && typeof to === 'string' && { undo: { prefix, to } }),
    };
  }

  /** Polls for the final count, because the node may need a moment to notice that the upload has ended. */
  async #pollResult(): Promise<ImportAccount> {
    const { clock, id } = this.#options;
    const lastReported: ImportAccount = { ...this.#account, isExact: false };
    const endMs = clock.monotonicMs() + ASK_MS_MAX;
    while (clock.monotonicMs() < endMs) {
      const exchange = this.#exchange({ totalMs: ASK_MS_MAX, refusesRedirects: true });
      try {
        await exchange.sendExpectingOk({
          method: 'GET',
          target: `/import?id=${id}`,
          headers: { accept: 'application/json' },
        });
        const account = parseJson(await exchange.text()) as Record<string, unknown>;
        if (account['state'] !== 'running') {
          this.#note(account, true);
          return this.#account;
        }
      } catch (error) {
        if (!(error instanceof TransportError)) return lastReported;
      }
      await sleep(clock, ASK_INTERVAL_MS);
    }
    return lastReported;
  }

  #exchange(options: ExchangeOptions): Exchange {
    const { transport, clock } = this.#options;
    return new Exchange(transportChannel(transport, clock), this.#url, options);
  }

  #query(more: Readonly<Record<string, string>> = {}): string {
    const { ack } = this.#options;
    const parameters = new URLSearchParams({
      ...(ack !== undefined && { ack: String(ack) }),
      ...more,
    }).toString();
    return parameters === '' ? '' : `?${parameters}`;
  }
}

function errorOf(code: unknown, message: unknown): ShiplogError {
  return new ShiplogError(isErrorCode(code) ? code : 'peer-protocol', String(message));
}
