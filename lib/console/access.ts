/** Connects to the node that served this page, with the access token stored for this tab. */
import { CodedError } from '../base/coded-error.ts';
import type { ErrorCode } from '../base/errors.ts';
import * as calls from '../client/calls/calls.ts';
import { httpStatusOf, protocolError } from '../client/errors.ts';
import { isShiplogError } from '../client/index.ts';
import type { HttpRequest } from '../client/request/channel.ts';
import { Exchange, type ExchangeOptions } from '../client/request/exchange.ts';
import { fetchChannel } from '../client/request/fetch-channel.ts';
import { jsonLines } from '../client/request/json-lines.ts';
import type { LimitedStatus, NodeStatus } from '../protocol/status-document.ts';
import { ConsoleClient, NODE_URL } from './console-client.ts';
import { type FolderPage, type PageRequest, readFolderPage } from './folders.ts';
import { NodeClock } from './node-clock.ts';
import { byId, say } from './page.ts';

/** Clusters under different paths of one proxy share the tab's storage, but must not get each other's token. */
const STORED_AS = `token${NODE_URL.slice(location.origin.length)}`;
const STATUS_TIMEOUT_MS = 3_000;
const LISTING_TIMEOUT_MS = 15_000;
/** A node reports progress every second, but it may first wait for a slow archive. */
const SILENCE_MS_MAX = 120_000;
/** A line of this length holds the largest value, even if JSON escapes each of its characters. */
const LINE_LENGTH_MAX = 128 * 1024 * 1024;

interface FailedLine {
  readonly type: 'failed';
  readonly code: ErrorCode;
  readonly message: string;
}

export type ShownStatus = NodeStatus | LimitedStatus;

export class Access {
  /** A page has one token for all its life, so nothing that another token has read can stay in it. */
  readonly #token = sessionStorage.getItem(STORED_AS) ?? undefined;
  readonly db = new ConsoleClient(this.#token);
  readonly clock = new NodeClock();
  /** False if the last status says that the token may not write. The style sheet then hides the class `writes`. */
  mayWrite = true;
  /** True after the node has demanded a valid token. Polling pauses until the user enters one. */
  isRefused = false;
  /** True if the last status shows that there is no archive. Only a primary's whole status can show that. */
  lacksArchive = false;
  /** The prefixes that the token may read, according to the last status. The empty prefix covers all keys. */
  #prefixes: readonly string[] = [''];

  constructor() {
    const input = byId('input', 'token');
    byId('button', 'change-token').hidden = this.#token === undefined;
    byId('button', 'change-token').addEventListener('click', () => this.#askForToken());
    byId('form', 'token-form').addEventListener('submit', () => {
      // Keep only the last word: the user may paste a whole line of a token file, which ends with the
      // token.
      sessionStorage.setItem(STORED_AS, input.value.trim().split(/\s/).at(-1)!);
      input.value = '';
      location.reload();
    });
  }

  /** Asks the node for its status. A failure is not retried, so the page can show it at once. */
  async status(): Promise<ShownStatus> {
    const status = await this.document<ShownStatus>('/status?count=true', { totalMs: STATUS_TIMEOUT_MS });
    this.lacksArchive = status.role === 'primary' && !('token' in status) && status.archive === null;
    this.#prefixes = 'token' in status ? status.token.prefixes : [''];
    this.mayWrite = status.mayWrite !== false;
    byId('p', 'read-only').hidden = this.mayWrite;
    if (status.timeMs !== undefined) this.clock.set(status.timeMs);
    return status;
  }

  /** Reads a JSON document for which the client has no call. */
  async document<Document>(target: string, options: ExchangeOptions): Promise<Document> {
    const call = calls.document<Document>(target);
    return calls.resultOf(call, await this.#send(call, options));
  }

  /**
   * Yields the lines of a history or an undo. The last one has the type `done`.
   * @throws the node's error, also from a line of the type `failed`.
   */
  async *lines<Line extends { readonly type: string }>(
    request: HttpRequest,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Exclude<Line, { type: 'failed' }>, void> {
    const exchange = await this.#send(request, { signal, headMs: SILENCE_MS_MAX, idleMs: SILENCE_MS_MAX });
    for await (const line of jsonLines(exchange.chunks(), LINE_LENGTH_MAX)) {
      signal?.throwIfAborted();
      const { type } = line as Line;
      if (type === 'failed') throw new CodedError((line as FailedLine).code, (line as FailedLine).message);
      yield line as Exclude<Line, { type: 'failed' }>;
      if (type === 'done') return;
    }
    throw protocolError('the answer ended too early');
  }

  /**
   * Returns the prefixes that cover all keys under `wanted` that the token may read. They do not overlap. The
   * result is `[wanted]` if the token may read all of these keys.
   */
  allowedPrefixes(wanted: string): readonly string[] {
    if (this.#prefixes.some((own) => wanted.startsWith(own))) return [wanted];
    const within = [...new Set(this.#prefixes)].filter((own) => own.startsWith(wanted));
    return within.filter((own) => !within.some((other) => other !== own && own.startsWith(other))).sort();
  }

  async readFolder(request: PageRequest, signal: AbortSignal): Promise<FolderPage> {
    const allowed = this.allowedPrefixes(request.prefix);
    // A limited token can't list a range that is wider than its prefixes, so they stand in as the folders.
    if (allowed[0] !== request.prefix) return { folders: allowed, keys: [], next: undefined };
    return readFolderPage(
      (range) =>
        this.document(`/keys${calls.queryOf({ ...range, types: true })}`, {
          signal,
          totalMs: LISTING_TIMEOUT_MS,
        }),
      request,
    );
  }

  /** Shows a failed call's error in `note`, and asks for a token if the node requires one. */
  report(note: HTMLElement, error: unknown, reword = (reason: string): string => reason): void {
    const text = reword(reasonOf(error));
    say(note, `${text[0]!.toUpperCase()}${text.slice(1)}.`, 'bad');
    if (!isShiplogError(error, 'token-required')) return;
    say(note, 'This needs an access token.');
    this.isRefused = true;
    this.#askForToken();
  }

  async #send(request: HttpRequest, options: ExchangeOptions): Promise<Exchange> {
    const exchange = new Exchange(fetchChannel(undefined), NODE_URL, {
      ...options,
      token: this.#token,
    });
    await exchange.sendExpectingOk(request);
    return exchange;
  }

  #askForToken(): void {
    const note = byId('p', 'token-note');
    if (this.isRefused && this.#token !== undefined) say(note, 'The node does not know this token.', 'bad');
    else say(note, 'It is kept in this tab only.');
    byId('button', 'change-token').hidden = false;
    byId('dialog', 'token-dialog').showModal();
  }
}

function reasonOf(error: unknown): string {
  if (!isShiplogError(error)) return 'this node does not answer';
  // A browser shows a redirect to the page as status 0.
  const isRedirect = error.code === 'peer-protocol' && httpStatusOf(error) === 0;
  return isRedirect
    ? "this node is a replica: do this on the primary's page, to which Members links"
    : error.message;
}
