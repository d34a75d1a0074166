/**
 * Owns the listening socket, and enforces the limits that apply before the application sees a request:
 * - the size of a request's head, and the time that a client may take to send it
 * - the number of connections
 * - the number of pipelined requests
 */
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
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
import { handleHalfClose } from './half-close.ts';
import { HeldRequests } from './held-requests.ts';
import { InFlightRequests } from './in-flight-requests.ts';
import { DEFAULT_LIMITS, type ListenerLimits } from './listener-limits.ts';
import { allowHalfOpen } from './node-insides.ts';
import type { OpenStreams } from './open-streams.ts';
import { PlainRequests, beginsPlainRequest } from './plain-requests.ts';
import { PacedClock } from '../../env/time/paced-clock.ts';
import { problemOf } from '../answer/problem.ts';
import { problemAsEvent } from '../answer/watch-lines.ts';
import { announcesBody } from '../request/request-body.ts';
import { createSecureServer, replaceCredentials } from '../../env/network/secure-server.ts';
import { UnreadableRequests } from './unreadable-requests.ts';

export interface ListenerOptions {
  readonly host: string;
  /** The port to listen on; 0 picks any free port. */
  readonly port: number;
  /** Koa's `app.callback()`. It must answer every request itself, even if the request fails. */
  readonly handler: (req: IncomingMessage, res: ServerResponse) => Promise<void>;
  readonly streams: OpenStreams;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<ListenerLimits>;
  /** If these credentials include a certificate and its key (`identity`), the port accepts only HTTPS. */
  readonly tls?: TlsCredentials;
  /** The application's certificate guard, if clients must present certificates. */
  readonly certificates?: CertificateGuard | undefined;
  /**
   * Enables the fast path, which answers data requests without node:http and Koa. If this is absent, every
   * request goes to `handler`.
   */
  readonly fast?: FastPathOptions;
}

export interface CloseOptions {
  /** Connections that are still open after this time are destroyed. */
  readonly graceMs: number;
  /**
   * A callback that should end the open streams (such as `/watch`) cleanly. The listener calls it once, after
   * all other responses have finished. It then aborts any stream that is still open.
   */
  readonly endStreams?: () => void;
}

export class HttpListener {
  readonly #server: Server;
  /** The same object as `#server` if the listener uses HTTPS, otherwise undefined. */
  readonly #secureServer: SecureServer | undefined;
  /**
   * The TCP sockets beneath TLS, tracked so that shutdown can destroy them. The HTTPS server itself cannot
   * close a socket that is still in its handshake.
   */
  readonly #rawSockets = new Set<Socket>();
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  /**
   * A clock that fires at most one timer in each event-loop turn. It keeps the event loop responsive when
   * many slow clients time out at once.
   */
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
      // Turn off the request timeout of node:http. Each route limits the time for its own request body, and a
      // streamed body may run for ever.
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
    // By default, Node.js answers an Expect header itself. Listening for `checkContinue` and
    // `checkExpectation` turns that off, so that a route can delay `100 Continue` until it is ready to read
    // the body.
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
    // Set `Connection: close` only on the last pending response of each connection. If an earlier response
    // closed the connection, the later pipelined requests would go unanswered.
    for (const res of this.#inFlight.queues.map((queue) => queue.at(-1)!)) {
      // Skip a response whose headers are already sent. Its connection stays open for the moment. If another
      // request arrives on that connection, the response to the new request gets `Connection: close`.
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

  /**
   * Makes new connections go to the fast path, which answers data requests itself, instead of to node:http.
   * The server still counts them against its connection limit.
   */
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
      // The fast path (our own HTTP parser) does not check client certificates. So give it a connection only
      // if the certificate grants the scope `client-write`, which allows both reads and writes. All other
      // connections go to node:http.
      if (certificates?.allows(socket, 'client-write') ?? true) fast.take(socket);
      else accept!.call(this.#server, socket);
    });
    return fast;
  }

  /**
   * Checks the connection limits before any other handler of the `connection` event runs, so that a refused
   * connection costs no TLS handshake.
   */
  #capConnections(): void {
    const listeners = this.#server.listeners('connection') as ((this: Server, socket: Socket) => void)[];
    this.#server.removeAllListeners('connection').on('connection', (socket: Socket) => {
      if (this.#caps.admit(socket)) for (const listener of listeners) listener.call(this.#server, socket);
      else socket.destroy();
    });
  }

  #handle(req: IncomingMessage, res: ServerResponse): void {
    // Ignore this request if its connection is already set to close. That is the case once an earlier
    // response has `Connection: close`, or the client has sent an invalid or too slow request.
    if (this.#inFlight.isGivenUp(req.socket)) {
      // Stop parsing, but keep reading and discarding input. Unread input would cause a TCP reset, and the
      // client could lose its last responses.
      req.socket.removeAllListeners('data').on('data', () => {});
      this.#held.release(req.socket);
      return;
    }
    this.#handledCount += 1;
    this.#unreadable.noteHead(req.socket);
    const isFull = this.#isFull();
    const before = this.#inFlight.add(res);
    // Disconnect a client that stops reading its response. Two cases are exempt:
    // - No output is waiting, so there is nothing for the client to read.
    // - The response is a stream. Streams have their own timeouts.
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
    // Close the connection after this response in two cases:
    // - The server is shutting down.
    // - The request has an Upgrade header. Node.js then drops the rest of the received chunk, so it could
    //   resume parsing in the middle of the next request.
    if (this.#closing || req.headers.upgrade !== undefined) this.#makeLast(res);
    if (before !== undefined) return this.#handleAfter(before, req, res);
    if (!isFull) return this.#begin(req, res);
    this.#makeLast(res);
    const plain = problemOf(
      new ShiplogError('overloaded', 'too many requests are waiting already; try again shortly'),
    );
    const isWatch = req.url?.split('?', 1)[0] === '/watch';
    const problem = (isWatch ? problemAsEvent(plain, req.headers.accept) : undefined) ?? plain;
    res
      .writeHead(problem.status, { ...problem.headers, 'Content-Length': Buffer.byteLength(problem.body) })
      .end(problem.body);
  }

  #begin(req: IncomingMessage, res: ServerResponse): void {
    handleHalfClose(res, this.#options.fast?.calls.node);
    void this.#options.handler(req, res);
  }

  #makeLast(res: ServerResponse): void {
    res.setHeader('Connection', 'close');
    this.#inFlight.giveUp(res.req.socket);
  }

  /**
   * Starts a pipelined request after the previous one has finished (RFC 9112, 9.3.2), so that a request
   * behind a write sees that write.
   */
  #handleAfter(before: ServerResponse, req: IncomingMessage, res: ServerResponse): void {
    const endWait = this.#held.add(req);
    const proceed = (): void => {
      endWait();
      if (!req.socket.destroyed) this.#begin(req, res);
    };
    // Start this request when the previous response is done. If the request has no body, wait one more
    // event-loop turn. Such requests can finish synchronously, so a thousand pipelined ones could otherwise
    // run back to back and delay other clients.
    before.once('close', () => (announcesBody(req) ? proceed() : this.#options.clock.defer(proceed)));
  }

  /**
   * Refuses a CONNECT request by destroying its connection. After a CONNECT, Node.js no longer emits `close`
   * on the connection's unfinished responses, so this method emits it.
   */
  #refuseTunnel(socket: Socket): void {
    socket.destroy();
    for (const res of this.#inFlight.over(socket)) {
      res.destroy();
      res.emit('close');
    }
  }

  /**
   * Returns whether only read-only streams, such as `/watch`, are still being served. Requests that are
   * pipelined behind such a stream do not count.
   */
  #hasOnlyStreams(): boolean {
    // Connections that bypass node:http (the "fast path") are closed at shutdown as soon as they are idle. So
    // if one is left, it still has a request to answer.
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
