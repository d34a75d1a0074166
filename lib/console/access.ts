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
import { ACCEPTS_STALE } from '../protocol/read-level.ts';
import type { LimitedStatus, NodeStatus } from '../protocol/status-document.ts';
import { ConsoleClient, NODE_URL } from './console-client.ts';
import { type FolderPage, type PageRequest, outermost, readFolderPage } from './folders.ts';
import { NodeClock } from './node-clock.ts';
import { byId, say } from './page.ts';
import type { SignIn } from './sign-in.ts';

const STATUS_TIMEOUT_MS = 3_000;
/** A node that has a primary catches up within this time. */
const CATCH_UP_WAIT = '1s';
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
  readonly #signIn: SignIn;
  readonly #currentDb: ConsoleClient;
  readonly #staleDb: ConsoleClient;
  readonly clock = new NodeClock();
  /** False if the last status says that the token may not write. The style sheet then hides the class `writes`. */
  mayWrite = true;
  /** True after the node has demanded a valid token. Polling pauses until the user enters one. */
  isRefused = false;
  /** True if the node's data may be old, as of the last status. Reads then accept old data, so that none waits. */
  isStale = false;
  /** True if the last status shows that there is no archive. Only a primary's whole status can show that. */
  lacksArchive = false;
  /** The prefixes that the token may read, according to the last status. The empty prefix covers all keys. */
  #prefixes: readonly string[] = [''];

  constructor(signIn: SignIn) {
    const { token } = (this.#signIn = signIn);
    this.#currentDb = new ConsoleClient({ token });
    this.#staleDb = new ConsoleClient({ token, allowStale: true });
  }

  get db(): ConsoleClient {
    return this.isStale ? this.#staleDb : this.#currentDb;
  }

  /** Asks the node for its status. A failure is not retried, so the page can show it at once. */
  async status(): Promise<ShownStatus> {
    const status = await this.document<ShownStatus>('/status?count=true', { totalMs: STATUS_TIMEOUT_MS });
    this.lacksArchive = status.role === 'primary' && !('token' in status) && status.archive === null;
    this.#prefixes = 'token' in status ? status.token.prefixes : [''];
    this.mayWrite = status.mayWrite !== false;
    byId('p', 'read-only').hidden = this.mayWrite;
    if (status.timeMs !== undefined) this.clock.set(status.timeMs);
    this.#signIn.noteAccepted();
    this.isStale = await this.#mayBeStale(status);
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
    return outermost(this.#prefixes.filter((own) => own.startsWith(wanted)));
  }

  /** Works like `allowedPrefixes`, for a request. If the token may read none of the keys, the node's refusal says so. */
  prefixesToAsk(wanted: readonly string[]): readonly string[] {
    const allowed = outermost(wanted.flatMap((prefix) => this.allowedPrefixes(prefix)));
    return allowed.length > 0 ? allowed : wanted;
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
    this.#signIn.ask({ isRefused: true });
  }

  /** A node that is not in step may still serve current reads, by asking the primary. Only a read tells. */
  async #mayBeStale({ role, upstream, fence, doubt }: ShownStatus): Promise<boolean> {
    if (fence !== null || (role === 'replica' && upstream?.connected !== true)) return true;
    if (doubt === null) return false;
    const query = { prefix: this.#prefixes[0], limit: 1, read: 'current', wait: CATCH_UP_WAIT };
    // The panels report any other failure of a read.
    return this.document(`/keys${calls.queryOf(query)}`, { totalMs: STATUS_TIMEOUT_MS }).then(
      () => false,
      (error: unknown) => isShiplogError(error, 'not-in-step'),
    );
  }

  async #send(request: HttpRequest, options: ExchangeOptions): Promise<Exchange> {
    const exchange = new Exchange(fetchChannel(undefined), NODE_URL, {
      ...options,
      token: this.#signIn.token,
    });
    await exchange.sendExpectingOk(
      this.isStale && request.method === 'GET'
        ? { ...request, headers: { ...request.headers, ...ACCEPTS_STALE } }
        : request,
    );
    return exchange;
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
