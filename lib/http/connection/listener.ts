/**
 * The one place that listens. Bounds what a connection may do before there is a request to judge:
 * how long a head may take and be, how many connections there are, and how much may come before its turn.
 */
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Server as SecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import { listenError } from '../../env/network/listen-error.ts';
import { http } from '../../env/network/node-http.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { RequestCounts } from '../../env/observe/metrics.ts';
import type { CertificateGuard } from '../access/certificate-guard.ts';
import { CompactRequest } from './compact-request.ts';
import { ConnectionCaps } from './connection-caps.ts';
import { FastPath, type FastPathOptions } from './fast-path.ts';
import { watchHalfClose } from './half-close.ts';
import { HeldRequests } from './held-requests.ts';
import { InFlightRequests } from './in-flight-requests.ts';
import { allowHalfOpen } from './node-insides.ts';
import type { OpenStreams } from './open-streams.ts';
import { PacedClock } from '../../env/time/paced-clock.ts';
import { problemOf } from '../answer/problem.ts';
import { problemAsEvent } from '../answer/watch-lines.ts';
import { announcesBody } from '../request/request-body.ts';
import { createSecureServer, replaceCredentials } from '../../env/network/secure-server.ts';
import { UnreadableRequests } from './unreadable-requests.ts';

export interface ListenerOptions {
  readonly host: string;
  /** 0 = any free one. */
  readonly port: number;
  /** `app.callback()`; answers every request itself, failures included. */
  readonly handler: (req: IncomingMessage, res: ServerResponse) => Promise<void>;
  readonly streams: OpenStreams;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<ListenerLimits>;
  /** With an identity, this port speaks HTTPS and nothing else. */
  readonly tls?: TlsCredentials;
  /** The application's, where clients are asked for certificates. */
  readonly certificates?: CertificateGuard | undefined;
  /** Default: every request goes to the handler. */
  readonly fast?: FastPathOptions;
}

const DEFAULT_LIMITS = {
  connectionsMax: LIMITS.connectionsMax,
  /** Requests that are worked at, streams included; and as many that came before their turn. */
  waitingRequestsMax: LIMITS.waitingRequestsMax,
  /** Of requests that came before their turn, all together. */
  readAheadBytesMax: LIMITS.readAheadBytesMax,
  headBytesMax: LIMITS.requestHeadBytesMax,
  /** Also for a new connection that says nothing. */
  headersTimeoutMs: LIMITS.headersTimeoutMs,
  keepAliveTimeoutMs: LIMITS.keepAliveTimeoutMs,
  /** For a client that takes nothing of its answer. */
  answerIdleMs: LIMITS.answerIdleMs,
};

export interface ListenerLimits extends Readonly<Record<keyof typeof DEFAULT_LIMITS, number>> {
  /** From one address, or one IPv6 network; default: half of them all. */
  readonly connectionsPerAddressMax?: number | undefined;
}

export interface CloseOptions {
  /** After this, connections are cut. */
  readonly graceMs: number;
  /**
   * Called once when nothing but streams is in flight: the place to end them properly. Whatever is
   * still open then hears it by its signal.
   */
  readonly endStreams?: () => void;
}

export class HttpListener {
  readonly #server: Server;
  /** The same, where it speaks HTTPS. */
  readonly #secureServer: SecureServer | undefined;
  /** Below TLS. The server itself does not know those whose handshake is under way. */
  readonly #rawSockets = new Set<Socket>();
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  /** For whoever is too slow. */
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
      // Bodies have bounds of their own, by route; a stream may take for ever.
      requestTimeout: 0,
      keepAliveTimeout: this.#limits.keepAliveTimeoutMs,
      connectionsCheckingInterval: Math.min(1_000, this.#limits.headersTimeoutMs),
      // Judged by the application, which answers with a problem document.
      requireHostHeader: false,
      noDelay: true,
    };
    this.#secureServer =
      options.tls?.identity === undefined ? undefined : createSecureServer(serverOptions, options.tls);
    this.#server = this.#secureServer ?? http.createServer(serverOptions);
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
    // Node would write `100 Continue` by itself; here it is written when the body is really wanted.
    for (const event of ['request', 'checkContinue', 'checkExpectation'] as const) {
      this.#server.on(event, (req: IncomingMessage, res: ServerResponse) => this.#handle(req, res));
    }
    this.#server.on('connect', (_req: IncomingMessage, socket: Socket) => this.#refuseTunnel(socket));
    this.#server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) =>
      this.#unreadable.refuse(error, socket),
    );
    if (options.fast !== undefined) this.#fast = this.#putInFront(options.fast);
    this.#capConnections();
  }

  /** Requests whose answer is not out yet. */
  get inFlightCount(): number {
    return this.#inFlight.queues.flat().length + (this.#fast?.pendingCount ?? 0);
  }

  #isFull(): boolean {
    return (
      this.#inFlight.connectionCount + (this.#fast?.pendingCount ?? 0) >= this.#limits.waitingRequestsMax
    );
  }

  /** Since the start. */
  get counts(): RequestCounts {
    return {
      fastRequests: this.#fast?.requestCount ?? 0,
      koaRequests: this.#handledCount,
      handOvers: this.#fast?.handOvers ?? new Map(),
      refusedConnections: this.#caps.refusedCount,
    };
  }

  /**
   * @throws ShiplogError `port-in-use`, `no-such-address`, or `bad-config` where the port is not for this
   * user.
   */
  async listen(): Promise<{ readonly host: string; readonly port: number }> {
    const { host, port } = this.#options;
    await once(this.#server.listen({ host, port, backlog: BACKLOG }), 'listening').catch(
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

  /** From here on new connections are encrypted with these. */
  replaceCredentials(credentials: TlsCredentials): void {
    if (this.#secureServer !== undefined) replaceCredentials(this.#secureServer, credentials);
  }

  /**
   * Breaks off requests that are not allowed any more and have not arrived as a whole: a body may take as
   * long as its client likes.
   */
  cutUnless(isAllowed: (request: IncomingMessage) => boolean): void {
    for (const res of this.#inFlight.queues.flat()) {
      if (!res.req.complete && !isAllowed(res.req)) res.destroy();
    }
  }

  /**
   * Stops accepting, finishes what is in flight, then ends the streams; resolves when the last
   * connection is closed. What isn't done within the grace is cut.
   */
  async close({ graceMs, endStreams }: CloseOptions): Promise<void> {
    if (this.#closing) return;
    this.#closing = true;
    const { clock, streams } = this.#options;
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    // Only there: it ends the connection, and with it whatever else was asked there.
    for (const res of this.#inFlight.queues.map((queue) => queue.at(-1)!)) {
      // Whose head is out already has not told its client: what that one still asks is answered, as the last.
      if (!res.headersSent) this.#makeLast(res);
    }

    this.#fast?.close();
    streams.endWrites();

    const cut = clock.setTimer(graceMs, () => this.#cutConnections());
    await this.#until(() => this.#hasOnlyStreams());
    endStreams?.();
    streams.end();
    await this.#until(() => this.#inFlight.connectionCount === 0);
    cut.cancel();
    // Left are connections without a request: their clients have nothing to lose.
    this.#cutConnections();
    await closed;
  }

  #cutConnections(): void {
    this.#fast?.destroyAll();
    this.#server.closeAllConnections();
    for (const socket of this.#rawSockets) socket.destroy();
  }

  /** Connections still count as those of the server, which also bounds their number. */
  #putInFront(options: FastPathOptions): FastPath {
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
      // Whose certificate is for all hot requests: those are then not held against it one by one.
      if (certificates?.allows(socket, 'client-write') ?? true) fast.take(socket);
      else accept!.call(this.#server, socket);
    });
    return fast;
  }

  /** Before anybody else looks at a connection: also a handshake takes its time. */
  #capConnections(): void {
    const listeners = this.#server.listeners('connection') as ((this: Server, socket: Socket) => void)[];
    this.#server.removeAllListeners('connection').on('connection', (socket: Socket) => {
      if (this.#caps.admit(socket)) for (const listener of listeners) listener.call(this.#server, socket);
      else socket.destroy();
    });
  }

  #handle(req: IncomingMessage, res: ServerResponse): void {
    // The client is told that a head came too late, or that the connection ends: nothing may come of what it
    // sends then.
    if (this.#inFlight.isGivenUp(req.socket)) {
      // It has to be read, so that its client reads the last answers, but no more requests are made of it.
      req.socket.removeAllListeners('data').on('data', () => {});
      this.#held.release(req.socket);
      return;
    }
    this.#handledCount += 1;
    this.#unreadable.noteHead(req.socket);
    const isFull = this.#isFull();
    const before = this.#inFlight.add(res);
    // Called when nothing has moved for so long. Streams have rules of their own; an answer may take its time
    // to come.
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
    // Node drops what comes in the same bytes as a request for another protocol, and would take up in the
    // middle of the next one.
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
    watchHalfClose(res, this.#options.fast?.calls.node);
    void this.#options.handler(req, res);
  }

  #makeLast(res: ServerResponse): void {
    res.setHeader('Connection', 'close');
    this.#inFlight.giveUp(res.req.socket);
  }

  /**
   * Requests of one connection happen one after another (RFC 9112, 9.3.2): what was pipelined behind a write
   * has to see it.
   */
  #handleAfter(before: ServerResponse, req: IncomingMessage, res: ServerResponse): void {
    const endWait = this.#held.add(req);
    const proceed = (): void => {
      endWait();
      if (!req.socket.destroyed) this.#begin(req, res);
    };
    // What has no body may be answered at once: a thousand of them in one turn would hold up everybody else.
    before.once('close', () => (announcesBody(req) ? proceed() : this.#options.clock.defer(proceed)));
  }

  /**
   * Node leaves a connection to whoever takes its CONNECT, and tells nobody there any more that it is gone:
   * so it goes at once.
   */
  #refuseTunnel(socket: Socket): void {
    socket.destroy();
    for (const res of this.#inFlight.over(socket)) {
      res.destroy();
      res.emit('close');
    }
  }

  /** What waits behind a stream waits for its end. */
  #hasOnlyStreams(): boolean {
    // Each of its connections has something to answer: the others end when the listener begins to close.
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
 * Connections that wait to be accepted; the kernel has a bound of its own. With Node's 511, a burst waits for
 * seconds.
 */
const BACKLOG = 4_096;
