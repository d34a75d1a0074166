/**
 * `POST /import`, for the command line: sends lines, and knows at the end, whatever broke, how many of them
 * are in the cluster.
 */
import { isErrorCode, isShiplogError, ShiplogError } from '../../base/errors.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type Transport, TransportError, readBody } from '../../env/network/transport.ts';
import { jsonLines } from './json-lines.ts';
import { refusalIn } from './shiplog-client.ts';
import { Silence } from './silence.ts';

export interface ImportUploadOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  /** Any node: a replica names the primary. */
  readonly url: string;
  /** Makes it possible to ask afterwards. */
  readonly id: string;
  readonly skip: number;
  readonly ack?: AckLevel;
  readonly lines: AsyncIterable<Uint8Array>;
  /** Breaks the import off; what is in the cluster by then is asked for all the same. */
  readonly leave?: AbortSignal;
}

export interface ImportAccount {
  /** The first so many lines are in the cluster, those that were skipped included. */
  readonly lines: number;
  /** Of the last of them; null where nothing was heard of any. */
  readonly position: string | null;
  /** False where the node could not be asked any more: then there may be more lines, but no fewer. */
  readonly isExact: boolean;
  /** Lines up to this one may be there, too: sent on, and not confirmed. */
  readonly uncertainThroughLine?: number;
  /** The line that is to blame. */
  readonly line?: number;
}

export interface ImportEnd {
  readonly account: ImportAccount;
  /** Undefined where all lines are there. */
  readonly error: Error | undefined;
}

const SILENCE_MS_MAX = 75_000;
const ASK_MS_MAX = 10_000;
const ASK_INTERVAL_MS = 200;
const REDIRECTS_MAX = 3;
const DOCUMENT_BYTES_MAX = 64 * 1024;

export class ImportUpload {
  readonly #options: ImportUploadOptions;
  #url: string;
  #account: ImportAccount;
  /** Why the lines ended early. */
  #sourceError: Error | undefined;

  constructor(options: ImportUploadOptions) {
    this.#options = options;
    this.#url = options.url;
    this.#account = { lines: options.skip, position: null, isExact: true };
  }

  /** What the node has told so far. */
  get account(): ImportAccount {
    return this.#account;
  }

  /** The error that reading the lines raised, if any. Sending the same lines again raises it again. */
  get sourceError(): Error | undefined {
    return this.#sourceError;
  }

  /**
   * @throws only before the first line is sent: ShiplogError as the node refused, TransportError, and what
   * the lines throw.
   */
  async run(): Promise<ImportEnd> {
    await this.#findPrimary();
    const { leave, lines, clock } = this.#options;
    const source = lines[Symbol.asyncIterator]();
    const first = source.next();
    const silence = new Silence(clock);
    try {
      if (!(await this.#isThere(first))) return { account: this.#account, error: leave!.reason as Error };
      silence.expect(SILENCE_MS_MAX);
      return await this.#sendOrAsk(this.#lines(source, first, silence), silence);
    } finally {
      silence.end();
      // Not waited for: it may be in the middle of a wait without end.
      source.return?.().catch(() => {});
    }
  }

  /**
   * An import without lines says whether this node takes any, before a pipe is read that can't be read again.
   */
  async #findPrimary(): Promise<void> {
    const { transport } = this.#options;
    for (let redirects = 0; ; redirects += 1) {
      const silence = this.#silenceOf(ASK_MS_MAX);
      try {
        const response = await transport.request(this.#url, {
          method: 'POST',
          target: `/import${this.#query()}`,
          headers: {},
          body: new Uint8Array(),
          signal: this.#endOf(silence),
        });
        if (response.status === 200) {
          await readBody(response.body, DOCUMENT_BYTES_MAX);
          return;
        }
        const { location } = response.headers;
        if (response.status !== 307 || location === undefined) throw await refusalIn(response);
        await readBody(response.body, DOCUMENT_BYTES_MAX);
        if (redirects === REDIRECTS_MAX) {
          throw new ShiplogError(
            'no-primary',
            `the nodes redirect in a circle, the last one was ${this.#url}`,
          );
        }
        this.#url = new URL(location).origin;
      } finally {
        silence.end();
      }
    }
  }

  /**
   * A node gives up a body that brings nothing, and what makes the lines may take minutes before the first
   * one: an export copies its table.
   * @returns false where the import was left.
   * @throws what the lines throw: then nothing has to be asked for.
   */
  #isThere(first: Promise<unknown>): Promise<boolean> {
    const { leave } = this.#options;
    return new Promise((resolve, reject) => {
      const onLeft = (): void => resolve(false);
      const onThere = (): void => {
        leave?.removeEventListener('abort', onLeft);
        resolve(true);
      };
      const onFailed = (error: Error): void => {
        leave?.removeEventListener('abort', onLeft);
        reject(error);
      };
      leave?.addEventListener('abort', onLeft, { once: true });
      if (leave?.aborted === true) onLeft();
      first.then(onThere, onFailed);
    });
  }

  async #sendOrAsk(lines: AsyncIterable<Uint8Array>, silence: Silence): Promise<ImportEnd> {
    const { leave } = this.#options;
    try {
      const { account, error } = await this.#send(lines, silence);
      return { account, error: this.#sourceError ?? error };
    } catch (error) {
      // Asked before anything else is judged: what the answer would have said is lost.
      return {
        account: await this.#askBack(),
        error: (leave?.aborted === true ? leave.reason : error) as Error,
      };
    }
  }

  async #send(lines: AsyncIterable<Uint8Array>, silence: Silence): Promise<ImportEnd> {
    const { transport, skip, id } = this.#options;
    const query = this.#query({ id, ...(skip > 0 && { skip: String(skip) }) });
    const response = await transport.request(this.#url, {
      method: 'POST',
      target: `/import${query}`,
      headers: { 'content-type': 'application/x-ndjson' },
      body: lines,
      signal: this.#endOf(silence),
    });
    if (response.status !== 200) {
      const error = await refusalIn(response);
      // Of a proxy: the node's own answer, which would have told how many lines there are, did not come.
      if (isShiplogError(error, 'peer-protocol') && (response.status === 502 || response.status === 504)) {
        throw error;
      }
      this.#note(error.extra, true);
      return { account: this.#account, error };
    }
    for await (const document of jsonLines(response.body)) {
      silence.expect(SILENCE_MS_MAX);
      const { type, code, message, ...account } = document as Record<string, unknown>;
      this.#note(account, type !== 'progress');
      if (type === 'done') return { account: this.#account, error: undefined };
      if (type === 'failed') return { account: this.#account, error: errorOf(code, message) };
    }
    throw new ShiplogError('peer-protocol', 'the answer ended before it said how the import did');
  }

  /** Where no more can be read, the node still gets to store what came before, and says how much that is. */
  async *#lines(
    source: AsyncIterator<Uint8Array>,
    first: Promise<IteratorResult<Uint8Array>>,
    silence: Silence,
  ): AsyncGenerator<Uint8Array> {
    for (let next = await first; next.done !== true;) {
      silence.expect(SILENCE_MS_MAX);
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
    { lines, position, line, uncertainThroughLine }: Readonly<Record<string, unknown>>,
    isExact: boolean,
  ): void {
    if (typeof lines !== 'number') return;
    this.#account = {
      lines,
      position: typeof position === 'string' ? position : this.#account.position,
      isExact,
      ...(typeof line === 'number' && { line }),
      ...(typeof uncertainThroughLine === 'number' && { uncertainThroughLine }),
    };
  }

  /** Where the node still runs, it knows; it may take it a moment to notice that nobody sends any more. */
  async #askBack(): Promise<ImportAccount> {
    const { transport, clock, id } = this.#options;
    const heard: ImportAccount = { ...this.#account, isExact: false };
    const endMs = clock.monotonicMs() + ASK_MS_MAX;
    while (clock.monotonicMs() < endMs) {
      const silence = this.#silenceOf(ASK_MS_MAX);
      try {
        const response = await transport.request(this.#url, {
          method: 'GET',
          target: `/import?id=${id}`,
          headers: { accept: 'application/json' },
          signal: silence.signal,
        });
        if (response.status !== 200) throw await refusalIn(response);
        const account = JSON.parse(
          (await readBody(response.body, DOCUMENT_BYTES_MAX)).toString('utf8'),
        ) as Record<string, unknown>;
        if (account['state'] !== 'running') {
          this.#note(account, true);
          return this.#account;
        }
      } catch (error) {
        if (isShiplogError(error, 'not-found')) return heard;
        if (!(error instanceof TransportError)) return heard;
      } finally {
        silence.end();
      }
      await sleep(clock, ASK_INTERVAL_MS);
    }
    return heard;
  }

  #endOf({ signal }: Silence): AbortSignal {
    const { leave } = this.#options;
    return leave === undefined ? signal : AbortSignal.any([signal, leave]);
  }

  #silenceOf(withinMs: number): Silence {
    const silence = new Silence(this.#options.clock);
    silence.expect(withinMs);
    return silence;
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
