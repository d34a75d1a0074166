/**
 * Owns the listening socket, and enforces the limits that precede the application: the size and time of a request's
 * head, and the numbers of connections and of pipelined requests.
 */
import { once } from 'node:events';
import type { IncomingMessage, OutgoingHttpHeaders, Server, ServerResponse } from 'node:http';
import type { Server as SecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type PlainClientOptions, detectPlainClient } from '../../env/network/detect-plain-client.ts';
import { listenError } from '../../env/network/listen-error.ts';
import { http } from '../../env/network/node-http.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { RequestCounts } from '../../env/observe/metrics.ts';
import type { CertificateGuard } from '../access/certificate-guard.ts';
import { CompactRequest } from './compact-request.ts';
import { ConnectionCaps } from './connection-caps.ts';
import type { FastPathOptions } from './fast-path-host.ts';
import { FastPath } from './fast-path.ts';
import { HeldRequests } from './held-requests.ts';
import { InFlightRequests } from './in-flight-requests.ts';
import { DEFAULT_LIMITS, type ListenerLimits } from './listener-limits.ts';
import { allowHalfOpen } from './node-insides.ts';
import type { OpenStreams } from './open-streams.ts';
import { PlainRequests, beginsPlainRequest } from './plain-requests.ts';
import { PacedClock } from '../../env/time/paced-clock.ts';
import { problemOf } from '../answer/problem.ts';
import { problemAsEvent } from '../answer/watch-lines.ts';
import type { RoutesByPath } from '../route.ts';
import { announcesBody } from '../request/request-body.ts';
import { createSecureServer, replaceCredentials } from '../../env/network/secure-server.ts';
import { UnreadableRequests } from './unreadable-requests.ts';

export interface ListenerOptions {
  readonly host: string;
  /** The port to listen on; 0 picks any free port. */
  readonly port: number;
  /** Koa's `app.callback()`. It must answer every request itself, even if the request fails. */
  readonly handler: (req: IncomingMessage, res: ServerResponse) => Promise<void>;
  readonly routes?: RoutesByPath;
  /** Returns further headers for a request that is refused because too many are waiting. */
  readonly overloadHeaders?: (request: IncomingMessage) => OutgoingHttpHeaders;
  readonly streams: OpenStreams;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<ListenerLimits>;
  /** If these credentials include a certificate and its key (`identity`), the port accepts only HTTPS. */
  readonly tls?: TlsCredentials;
  /** The application's certificate guard, if clients must present certificates. */
  readonly certificates?: CertificateGuard | undefined;
  /** Enables the fast path. Without it, every request goes to `handler`. */
  readonly fast?: FastPathOptions;
}

export interface CloseOptions {
  /** Connections that are still open after this time are destroyed. */
  readonly graceMs: number;
  /** Ends the streams cleanly. It is called once, after all other responses. A stream that stays is aborted. */
  readonly endStreams?: () => void;
}

export class HttpListener {
  readonly #server: Server;
  /** The same object as `#server` if the listener uses HTTPS, otherwise undefined. */
  readonly #secureServer: SecureServer | undefined;
  /** The TCP sockets beneath TLS. At shutdown, the HTTPS server itself can't close one that is in its handshake. */
  readonly #rawSockets = new Set<Socket>();
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  /** Runs one due timer a turn (see `FastPathHost.pacedClock`). */
  readonly #pacedClock: PacedClock;
  readonly #inFlight = new InFlightRequests();
  readonly #held: HeldRequests;
  readonly #unreadable: UnreadableRequests;
  readonly #fast: FastPath | undefined;
  readonly #caps: ConnectionCaps;
  #handledCount = 0;
  #closing = false;
  #onProgress: () => void = () => {};

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#pacedClock = new PacedClock(options.clock);
    this.#unreadable = new UnreadableRequests({
      inFlight: this.#inFlight,
      pacedClock: this.#pacedClock,
      limits: this.#limits,
    });
    this.#held = new HeldRequests({
      totalMax: this.#limits.waitingRequestsMax,
      bytesMax: this.#limits.readAheadBytesMax,
    });
    options.streams.onOpened = () => this.#onProgress();
    const serverOptions = {
      IncomingMessage: CompactRequest,
      insecureHTTPParser: false,
      maxHeaderSize: this.#limits.headBytesMax,
      headersTimeout: this.#limits.headersTimeoutMs,
      // Each route limits the time for its own body, and a streamed body may run for ever.
      requestTimeout: 0,
      keepAliveTimeout: this.#limits.keepAliveTimeoutMs,
      connectionsCheckingInterval: Math.min(1_000, this.#limits.headersTimeoutMs),
      // The application checks the Host header itself, so that it can answer with a problem document.
      requireHostHeader: false,
      noDelay: true,
    };
    this.#secureServer =
      options.tls?.identity === undefined ? undefined : createSecureServer(serverOptions, options.tls);
    this.#server = this.#secureServer ?? http.createServer(serverOptions);
    if (this.#secureServer !== undefined) this.#refusePlainRequests();
    this.#secureServer?.on('connection', (socket: Socket) => {
      this.#rawSockets.add(socket);
      socket.once('close', () => this.#rawSockets.delete(socket));
    });
    this.#caps = new ConnectionCaps(
      options,
      this.#limits.connectionsPerAddressMax ?? Math.ceil(this.#limits.connectionsMax / 2),
    );
    allowHalfOpen(this.#server);
    this.#server.maxHeadersCount = LIMITS.requestHeadersMax;
    this.#server.maxConnections = this.#limits.connectionsMax;
    this.#server.on('drop', () =>
      this.#caps.refuse('total', { connectionsMax: this.#limits.connectionsMax }),
    );
    // These listeners keep Node.js from answering Expect, so a route sends `100 Continue` when it wants the body.
    for (const event of ['request', 'checkContinue', 'checkExpectation'] as const) {
      this.#server.on(event, (req: IncomingMessage, res: ServerResponse) => this.#handle(req, res));
    }
    this.#server.on('connect', (_req: IncomingMessage, socket: Socket) => this.#refuseTunnel(socket));
    this.#server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) =>
      this.#unreadable.refuse(error, socket),
    );
    if (options.fast !== undefined) this.#fast = this.#installFastPath(options.fast);
    this.#capConnections();
  }

  /** The number of requests that are not fully answered yet. */
  get inFlightCount(): number {
    return this.#inFlight.queues.flat().length + (this.#fast?.pendingCount ?? 0);
  }

  #isFull(): boolean {
    return (
      this.#inFlight.connectionCount + (this.#fast?.pendingCount ?? 0) >= this.#limits.waitingRequestsMax
    );
  }

  /** The request and connection counters since the listener started. */
  get counts(): RequestCounts {
    return {
      fastRequests: this.#fast?.requestCount ?? 0,
      koaRequests: this.#handledCount,
      fallbacks: this.#fast?.fallbacks ?? new Map(),
      refusedConnections: this.#caps.refusedCount,
    };
  }

  /**
   * Starts listening, and returns the address that was bound.
   * @throws ShiplogError `port-in-use` or `no-such-address`.
   * @throws ShiplogError `bad-config` if this user may not bind the port.
   */
  async listen(): Promise<{ readonly host: string; readonly port: number }> {
    const { host, port } = this.#options;
    // Without `exclusive`, the workers of node:cluster would share one port, although each is another node.
    await once(this.#server.listen({ host, port, backlog: BACKLOG, exclusive: true }), 'listening').catch(
      (error: NodeJS.ErrnoException) => {
        throw listenError(error, host, port);
      },
    );
    this.#server.on('error', (error) =>
      this.#options.logger.error('the listener reported an error', { error: error.message }),
    );
    const address = this.#server.address() as AddressInfo;
    return { host: address.address, port: address.port };
  }

  /** Uses these TLS credentials for new connections. Existing connections keep theirs. */
  replaceCredentials(credentials: TlsCredentials): void {
    if (this.#secureServer !== undefined) replaceCredentials(this.#secureServer, credentials);
  }

  /**
   * Aborts incomplete requests that are no longer authorized. Otherwise a client could keep its access by
   * sending a body slowly.
   */
  cutUnless(isAllowed: (request: IncomingMessage) => boolean): void {
    for (const res of this.#inFlight.queues.flat()) {
      if (!res.req.complete && !isAllowed(res.req)) res.destroy();
    }
  }

  /**
   * Stops accepting connections, finishes the requests in flight, then ends the streams. Resolves when the
   * last connection is closed. Connections that outlast `graceMs` are destroyed.
   */
  async close({ graceMs, endStreams }: CloseOptions): Promise<void> {
    if (this.#closing) return;
    this.#closing = true;
    const { clock, streams } = this.#options;
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    // Only the last response may close its connection, or later pipelined requests would go unanswered.
    for (const res of this.#inFlight.queues.map((queue) => queue.at(-1)!)) {
      // If the head has left, the connection stays open, and the response to its next request closes it.
      if (!res.headersSent) this.#makeLast(res);
    }

    this.#fast?.close();
    streams.endWrites();

    const cut = clock.setTimer(graceMs, () => this.#destroyConnections());
    await this.#until(() => this.#hasOnlyStreams());
    endStreams?.();
    streams.end();
    await this.#until(() => this.#inFlight.connectionCount === 0);
    cut.cancel();
    // The remaining connections have no request in flight, so closing them loses nothing.
    this.#destroyConnections();
    await closed;
  }

  #destroyConnections(): void {
    this.#fast?.destroyAll();
    this.#server.closeAllConnections();
    for (const socket of this.#rawSockets) socket.destroy();
  }

  /** Lets the HTTPS server begin its handshake only if the client has not sent plain HTTP. */
  #refusePlainRequests(): void {
    const [beginHandshake] = this.#server.listeners('connection') as ((
      this: Server,
      socket: Socket,
    ) => void)[];
    const requests = new PlainRequests(this.#options);
    const options: PlainClientOptions = {
      clock: this.#pacedClock,
      timeoutMs: this.#limits.headersTimeoutMs,
      isPlain: beginsPlainRequest,
      onPlain: (firstBytes, socket) => requests.refuse(firstBytes, socket),
      onTls: (socket) => beginHandshake!.call(this.#server, socket),
    };
    this.#server
      .removeAllListeners('connection')
      .on('connection', (socket: Socket) => detectPlainClient(socket, options));
  }

  /** New connections go to the fast path. The server still counts them against its limit. */
  #installFastPath(options: FastPathOptions): FastPath {
    const event = this.#secureServer === undefined ? 'connection' : 'secureConnection';
    const [accept] = this.#server.listeners(event) as ((this: Server, socket: Socket) => void)[];
    const fast = new FastPath({
      ...options,
      clock: this.#options.clock,
      pacedClock: this.#pacedClock,
      limits: this.#limits,
      accept: (socket) => accept!.call(this.#server, socket),
      isFull: () => this.#isFull(),
      onProgress: () => this.#onProgress(),
    });
    const { certificates } = this.#options;
    this.#server.removeAllListeners(event).on(event, (socket: Socket) => {
      // The fast path checks no certificates, so it gets only connections that may both read and write.
      if (certificates?.allows(socket, 'client-write') ?? true) fast.take(socket);
      else accept!.call(this.#server, socket);
    });
    return fast;
  }

  /** Runs before the other handlers of `connection`, so that a refusal costs no TLS handshake. */
  #capConnections(): void {
    const listeners = this.#server.listeners('connection') as ((this: Server, socket: Socket) => void)[];
    this.#server.removeAllListeners('connection').on('connection', (socket: Socket) => {
      if (this.#caps.admit(socket)) for (const listener of listeners) listener.call(this.#server, socket);
      else socket.destroy();
    });
  }

  #handle(req: IncomingMessage, res: ServerResponse): void {
    // The connection closes after an earlier response, or after an invalid or too slow request.
    if (this.#inFlight.isGivenUp(req.socket)) {
      // Stop parsing, but keep reading (see lingering-close.ts).
      req.socket.removeAllListeners('data').on('data', () => {});
      this.#held.release(req.socket);
      return;
    }
    this.#handledCount += 1;
    this.#unreadable.noteHead(req.socket);
    const isFull = this.#isFull();
    const before = this.#inFlight.add(res);
    // Disconnect a client that leaves output unread. Streams have their own timeouts.
    res.setTimeout(this.#limits.answerIdleMs, () => {
      this.#pacedClock.inTurn(() => {
        if (!this.#options.streams.has(res) && (res.socket?.writableLength ?? 0) > 0) res.destroy();
      });
    });
    const { socket } = req;
    res.once('close', () => {
      this.#onProgress();
      if (this.#inFlight.over(socket).length === 0 && !this.#inFlight.isGivenUp(socket)) {
        this.#fast?.takeBack(socket);
      }
    });
    // After an Upgrade header, Node.js drops the rest of the chunk, and could resume within the next request.
    if (this.#closing || req.headers.upgrade !== undefined) this.#makeLast(res);
    if (before !== undefined) return this.#handleAfter(before, req, res);
    if (!isFull) return void this.#options.handler(req, res);
    this.#makeLast(res);
    const plain = problemOf(
      new ShiplogError('overloaded', 'too many requests are waiting already; try again shortly'),
    );
    const [route] = this.#options.routes?.get(req.url!.split('?', 1)[0]!) ?? [];
    const problem = problemAsEvent(plain, route, req.headers.accept);
    res
      .writeHead(problem.status, {
        ...problem.headers,
        ...this.#options.overloadHeaders?.(req),
        'Content-Length': Buffer.byteLength(problem.body),
      })
      .end(problem.body);
  }

  #makeLast(res: ServerResponse): void {
    res.setHeader('Connection', 'close');
    this.#inFlight.giveUp(res.req.socket);
  }

  /** A pipelined request starts after the previous one, so that it sees that one's write (RFC 9112, 9.3.2). */
  #handleAfter(before: ServerResponse, req: IncomingMessage, res: ServerResponse): void {
    const endWait = this.#held.add(req);
    const proceed = (): void => {
      endWait();
      if (!req.socket.destroyed) void this.#options.handler(req, res);
    };
    // A request without a body waits one more turn. It can finish synchronously, so a thousand of them would
    // otherwise run back to back and delay other clients.
    before.once('close', () => (announcesBody(req) ? proceed() : this.#options.clock.defer(proceed)));
  }

  /** After a CONNECT, Node.js emits no `close` on the connection's unfinished responses, so this does. */
  #refuseTunnel(socket: Socket): void {
    socket.destroy();
    for (const res of this.#inFlight.over(socket)) {
      res.destroy();
      res.emit('close');
    }
  }

  /** Returns whether only read-only streams are left. Requests that are pipelined behind one do not count. */
  #hasOnlyStreams(): boolean {
    // At shutdown, the fast path closes idle connections, so one that is left has a request to answer.
    if (this.#fast !== undefined && this.#fast.connectionCount > 0) return false;
    return this.#inFlight.queues.every(
      ([res]) => this.#options.streams.has(res!) && !this.#options.streams.hasWrites(res!),
    );
  }

  #until(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.#onProgress = () => {
        if (condition()) resolve();
      };
      this.#onProgress();
    });
  }
}

/**
 * The length of the accept queue, which the kernel may cap. With the Node.js default of 511, a burst of
 * connections waits for seconds.
 */
const BACKLOG = 4_096;
