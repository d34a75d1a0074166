/**
 * The client's way to the nodes of a cluster. `Nodes` limits the requests in flight, gives each write its
 * idempotency key, and hands the request to `RetriedRequest`.
 */
import { CodedError, isShiplogError } from '../base/coded-error.ts';
import { SEES_FILLS_HEADER } from '../protocol/eviction-bound.ts';
import { READ_HEADER } from '../protocol/read-level.ts';
import type { CallOptions, ReadLevel } from './call-types.ts';
import { type Call, type CallRequest, type RequestLane, resultOf } from './calls/calls.ts';
import { sendResolution } from './calls/resolution.ts';
import { KeyQueue } from './queues/key-queue.ts';
import { mayQueueCalls } from './queues/may-queue-calls.ts';
import { Semaphore } from './queues/semaphore.ts';
import { InDoubtWrites } from './queues/in-doubt-writes.ts';
import { WriteOrder } from './queues/write-order.ts';
import type { Channel } from './request/channel.ts';
import { Exchange } from './request/exchange.ts';
import { fetchChannel } from './request/fetch-channel.ts';
import { privateCaChannel, nodeChannel, trustedCas } from './request/node-channel.ts';
import { socketChannel } from './request/sockets/socket-channel.ts';
import { ClusterFacts, type StatusFacts } from './routing/cluster-facts.ts';
import { ClusterIdentity } from './routing/cluster-identity.ts';
import { NodeSelector } from './routing/node-selector.ts';
import { parseNodeUrls } from './routing/node-urls.ts';
import { readProbe } from './routing/read-probe.ts';
import { type ReadFrom, ReadRouter } from './routing/read-router.ts';
import { type ReadResponse, type RequestContext, RetriedRequest } from './routing/retried-request.ts';
import { TokenSource } from './routing/token-source.ts';
import { type Deadline, withDeadline } from './time/deadline.ts';
import { msOf } from './time/duration.ts';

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
  /**
   * The CAs, in PEM, that sign the nodes' certificates. The runtime's default CAs are trusted too. Browsers
   * do not support this option, and the option `fetch` overrides it.
   */
  readonly ca?: string | Uint8Array | undefined;
  /** Replaces the global `fetch`, for instance to present a client certificate. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
  /** Sends by `node:http` where the runtime has it, which is faster than `fetch`. The option `fetch` overrides it. */
  readonly nodeHttp?: boolean | undefined;
  /**
   * Speaks HTTP directly on the sockets of Node.js, which is faster than `nodeHttp`. Tools that trace or mock HTTP
   * do not see these requests. The option `fetch` overrides it.
   */
  readonly nodeSockets?: boolean | undefined;
  /** The level of the reads and watches that name none. Default: the node's option `readDefault`. */
  readonly read?: ReadLevel | undefined;
  /**
   * Which healthy nodes get the reads: the `first` in the order of the URLs, the `nearest` by round trip time, or
   * `all` by round robin. Default: `first`.
   */
  readonly readFrom?: ReadFrom | undefined;
  /** Means `read: 'any'`, unless `read` is given. */
  readonly allowStale?: boolean | undefined;
  /**
   * Refuses answers that may be old, even from a node whose option `readDefault` allows them. This overrides
   * the client's level, but not that of a call.
   */
  readonly fresh?: boolean | undefined;
  /**
   * Makes the writes of a key take effect in the order of the calls, also if the program does not await them.
   * Default: true, except on Cloudflare Workers.
   */
  readonly ordered?: boolean | undefined;
  /**
   * How long a request that has been sent may go on after its call's signal has aborted. It is not retried. An
   * answer in that time keeps the connection open, and leaves no in-doubt write for the next write to
   * resolve. Default: no time.
   */
  readonly abortGrace?: string | undefined;
}

export type AccessOptions = Pick<NodesOptions, 'ca' | 'token' | 'tokenFile'>;

/** Each lane has at most this many requests in flight, each on a socket of its own. */
const LANE_REQUESTS_MAX = 64;

export class Nodes {
  /** The callers in this program that hold or await a lock, by the lock's key. */
  readonly lockQueue = new KeyQueue();
  /** The calls of `update` in this program, by key. */
  readonly updateQueue = new KeyQueue();
  /** This is undefined with `ordered: false`. */
  readonly writeOrder: WriteOrder | undefined;
  readonly facts = new ClusterFacts((call) => this.#askFacts(call));
  readonly identity: ClusterIdentity = new ClusterIdentity(() => this.#context);
  readonly inDoubt = new InDoubtWrites((resolution, deadline) =>
    sendResolution(resolution, (call) => this.#call(call, deadline)),
  );
  readonly #isFresh: boolean;
  readonly #level: ReadLevel | undefined;
  readonly #readFrom: ReadFrom;
  readonly #seesFills: boolean;
  readonly #ordersRequests: boolean;
  readonly #abortGraceMs: number;
  readonly #plainChannel: Channel;
  readonly #hasOwnFetch: boolean;
  readonly #usesSockets: boolean;
  readonly #timeoutMs: number;
  readonly #lanes: Readonly<Record<RequestLane, Semaphore>>;
  #context: RequestContext;
  #clientId: string | undefined;
  #writeCount = 0;

  /**
   * @param seesFills makes reads show the fills that the primary has answered, on any node.
   * @param ordersRequests is for a caller that builds its own requests and scripts, past `writeOrder`.
   * @throws ShiplogError `bad-config` for an invalid URL or `ca`; `bad-request` for an invalid `timeout`.
   */
  constructor(
    urls: readonly string[],
    options: NodesOptions,
    { seesFills = false, ordersRequests = false } = {},
  ) {
    const { timeout, fetch: ownFetch, nodeHttp = false, fresh = false } = options;
    const fetching = fetchChannel(ownFetch);
    this.#hasOwnFetch = ownFetch !== undefined;
    this.#usesSockets =
      options.nodeSockets === true && typeof globalThis.process?.getBuiltinModule === 'function';
    this.#plainChannel = nodeHttp && !this.#hasOwnFetch ? nodeChannel(fetching) : fetching;
    this.#readFrom = options.readFrom ?? 'first';
    this.#context = this.#contextOf(urls, options);
    this.#isFresh = fresh;
    const level = options.read ?? (options.allowStale === true ? 'any' : undefined);
    this.#level = fresh && acceptsOldData(level) ? undefined : level;
    this.#seesFills = seesFills;
    this.#ordersRequests = ordersRequests;
    this.writeOrder = (options.ordered ?? mayQueueCalls()) ? new WriteOrder() : undefined;
    this.#abortGraceMs = options.abortGrace === undefined ? 0 : msOf(options.abortGrace);
    this.#timeoutMs = msOf(timeout ?? '15s');
    const limit = mayQueueCalls() ? LANE_REQUESTS_MAX : Infinity;
    this.#lanes = {
      read: new Semaphore(limit),
      write: new Semaphore(limit),
      lock: new Semaphore(limit),
      transaction: new Semaphore(limit),
    };
  }

  /** @throws ShiplogError `bad-config`, and then changes nothing. */
  reconfigure(urls: readonly string[], options: AccessOptions): void {
    const context = this.#contextOf(urls, options);
    context.tokens.check();
    if (context.selector.urls.join() !== this.#context.selector.urls.join()) {
      this.identity.isInDoubt = true;
      this.facts.forget();
    }
    this.#context = context;
    if (this.#writeCount > 0) this.findPrimary();
  }

  #contextOf(urls: readonly string[], { ca, token, tokenFile }: AccessOptions): RequestContext {
    const channel = this.#channelOf(ca);
    const nodeUrls = parseNodeUrls(urls, this.#hasOwnFetch);
    const tokens = new TokenSource(token, tokenFile);
    const reads = new ReadRouter(nodeUrls, this.#readFrom, channel.timers, readProbe(channel, tokens));
    return { channel, selector: new NodeSelector(nodeUrls, channel, reads), tokens, identity: this.identity };
  }

  #channelOf(ca: AccessOptions['ca']): Channel {
    if (this.#hasOwnFetch) return this.#plainChannel;
    if (this.#usesSockets) return socketChannel(ca ? trustedCas(ca) : undefined);
    return ca ? privateCaChannel(ca, this.#plainChannel) : this.#plainChannel;
  }

  get urls(): readonly string[] {
    return this.#context.selector.urls;
  }

  timeoutMsOf({ timeout }: CallOptions): number {
    return timeout === undefined ? this.#timeoutMs : msOf(timeout);
  }

  /** Returns whether a read with this level of its own, or else with the client's, may get old data. */
  acceptsOldData(level: ReadLevel | undefined): boolean {
    return acceptsOldData(level ?? this.#level);
  }

  /** Returns whether a new request in this lane would have to wait for an earlier request to finish. */
  isBusy(lane: RequestLane): boolean {
    return this.#lanes[lane].isFull;
  }

  /** Returns a new idempotency key, which consists of this client's random id and a count. */
  newIdempotencyKey(): string {
    // The id is not drawn in the constructor, because Cloudflare Workers allow no randomness at start-up.
    this.#clientId ??= crypto.getRandomValues(new Uint32Array(4)).join('.');
    this.#writeCount += 1;
    if (this.#writeCount === 1) this.findPrimary();
    return `${this.#clientId}-${this.#writeCount}`;
  }

  /**
   * Sends a request, and retries until a node responds with success or a permanent error.
   * @param min the earliest position that a read may show.
   * @throws the errors of `RetriedRequest.run`.
   */
  send<Result>(
    request: CallRequest,
    deadline: Deadline,
    min: string | undefined,
    read: ReadResponse<Result>,
  ): Promise<Result> {
    // A lock's writes are conditional, and the lock repeats or undoes them under their own idempotency keys.
    const writtenKeys = request.lane === 'lock' ? undefined : request.writtenKeys;
    if (writtenKeys === undefined || !this.#ordersRequests) {
      return this.#send(request, writtenKeys, deadline, min, read);
    }
    const keys = writtenKeys();
    // `#send` looks up the earlier writes before it returns, so this write does not wait for itself.
    const sending = this.#send(request, () => keys, deadline, min, read);
    this.inDoubt.noteRunning(keys, sending);
    return sending;
  }

  async #send<Result>(
    request: CallRequest,
    writtenKeys: CallRequest['writtenKeys'],
    deadline: Deadline,
    min: string | undefined,
    read: ReadResponse<Result>,
  ): Promise<Result> {
    const { anyKeyUnder } = request;
    const laneName = request.lane ?? (request.isWrite ? 'write' : 'read');
    const lane = this.#lanes[laneName];
    const level = request.level ?? this.#level;
    const needsStep = this.#isFresh && laneName === 'read' && !acceptsOldData(level);
    const readResponse = needsStep ? this.#unlessStale(read) : read;
    if (writtenKeys !== undefined && laneName !== 'transaction' && !this.inDoubt.isEmpty) {
      const keys = writtenKeys();
      if (this.inDoubt.delays(keys, anyKeyUnder)) {
        await this.inDoubt.resolve(keys, request.ack, deadline, anyKeyUnder);
      }
    }
    if (!lane.tryAcquire() && !(await lane.acquire(deadline))) {
      throw deadline.errorOf(`the call was not sent: it waited ${deadline.timeoutMs} ms for earlier calls`);
    }
    const headers: Record<string, string> = { ...request.headers };
    if (needsStep && this.#seesFills) headers[SEES_FILLS_HEADER] = 'true';
    if (laneName === 'read' && level !== undefined) headers[READ_HEADER] = level;
    let retried: RetriedRequest<Result> | undefined;
    const noteEnd =
      this.#ordersRequests && writtenKeys
        ? this.inDoubt.noteSent({ keys: writtenKeys(), anyKeyUnder }, deadline.signal)
        : undefined;
    try {
      if (this.#context.tokens.isUnread) await this.#context.tokens.reload();
      if (request.isWrite) headers['idempotency-key'] = request.idempotencyKey ?? this.newIdempotencyKey();
      else if (min !== undefined) headers['shiplog-min-position'] = min;
      const abortGraceMs = request.isStreamed ? 0 : this.#abortGraceMs;
      retried = new RetriedRequest(
        this.#context,
        { ...request, headers, abortGraceMs },
        deadline,
        readResponse,
      );
      const result = await retried.run();
      const recordHeaders = retried.mayStillHappen ? request.headersForRecord?.(result) : undefined;
      return recordHeaders === undefined ? result : await retried.repeatedWith(recordHeaders).run();
    } catch (error) {
      if (writtenKeys !== undefined && retried?.mayStillHappen === true) {
        this.inDoubt.noteGivenUp(writtenKeys(), headers['idempotency-key']!, anyKeyUnder);
      }
      throw error;
    } finally {
      lane.release();
      noteEnd?.();
    }
  }

  /**
   * Sends a call that writes nothing to one URL, without a retry. Its answer does not change where other calls go.
   * @throws TransportError; the error of the node or of a proxy.
   */
  async sendOnce<Result>(url: string, call: Call<Result>, options: CallOptions): Promise<Result> {
    const { channel, tokens } = this.#context;
    if (tokens.isUnread) await tokens.reload();
    const limits = { totalMs: this.timeoutMsOf(options), signal: options.signal };
    const exchange = new Exchange(channel, url, { ...limits, token: tokens.current() });
    try {
      await exchange.send(call);
      return await resultOf(call, exchange);
    } catch (error) {
      if (isShiplogError(error, 'token-required')) await tokens.reload();
      throw error;
    }
  }

  /**
   * Refuses an answer that may be old, so that the next node is asked. Without automatic failover, a primary that
   * hears no replica goes on taking writes, so its reads count too.
   */
  #unlessStale<Result>(read: ReadResponse<Result>): ReadResponse<Result> {
    return async (exchange) => {
      const doubt = exchange.headers.get('shiplog-step');
      if (doubt == null || (doubt === 'alone' && !(await this.facts.failsOverByItself()))) {
        return read(exchange);
      }
      const error = new CodedError('not-in-step', 'no node is sure to have the latest writes', {
        status: 503,
      });
      exchange.abort(error);
      throw error;
    };
  }

  /** Reads may wait for the facts, so this call takes another lane. */
  #askFacts(question: Call<StatusFacts>): Promise<StatusFacts> {
    const call = { ...question, lane: 'lock' } as const;
    return withDeadline(this.#timeoutMs, undefined, (deadline) => this.#call(call, deadline));
  }

  #call<Result>(call: Call<Result>, deadline: Deadline): Promise<Result> {
    return this.send(call, deadline, undefined, (exchange) => resultOf(call, exchange));
  }

  /** Takes reads away from the node at `url`, until it has proved healthy again. */
  leaveReader(url: string): void {
    this.#context.selector.leave(url, false);
  }

  /** Directs reads to the node that gets the writes for a while, unless `readFrom` says otherwise. */
  readAtWriter(): void {
    this.#context.selector.readAtWriter();
  }

  hasPrimary(): Promise<boolean> {
    return this.#context.selector.hasPrimary();
  }

  /** Searches for the primary in the background, and directs later writes to it. */
  findPrimary(): void {
    this.#context.selector.findPrimary();
  }
}

function acceptsOldData(level: ReadLevel | undefined): boolean {
  return level !== undefined && level !== 'current';
}
