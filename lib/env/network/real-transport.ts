/**
 * Sends requests between nodes over node:http and node:https. Over TLS, nothing is sent until the server's
 * certificate is verified.
 *
 * Both bodies stream at the same time, and either may be endless, as the log and its acknowledgements are. So
 * a response is returned as soon as its head arrives.
 *
 * Only connecting has a timeout here. Callers set their own deadlines through `signal`.
 */
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Agent as SecureAgent, AgentOptions as SecureAgentOptions, RequestOptions } from 'node:https';
import type { Socket } from 'node:net';
import { type SecureContext, TLSSocket } from 'node:tls';
import { assert } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Timer } from '../time/clock.ts';
import { ChunkOutlet } from './chunk-outlet.ts';
import { http, https } from './node-http.ts';
import { PulledBody } from './pulled-body.ts';
import { SocketBody } from './socket-body.ts';
import { contextOf, reasonOf, serverNameOf } from './tls-client.ts';
import { NO_TLS, type TlsCredentials } from './tls-credentials.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from './transport.ts';

/** The limit applies to each peer. */
const IDLE_CONNECTIONS_MAX = 16;
/**
 * The server closes idle connections after 75 s. The client closes them earlier, so that it never sends a
 * write on a closing connection. Without a timeout, the agent would also ignore the server's Keep-Alive
 * header.
 */
const IDLE_MS_MAX = 60_000;

/** This leaves TCP the time to resend a lost SYN twice. */
const CONNECT_TIMEOUT_MS = 3_000;

export interface RealTransportOptions {
  readonly clock: Clock;
  /** The timeout for DNS lookup and the TCP and TLS handshakes together. Default: 3 s. */
  readonly connectTimeoutMs?: number;
  /**
   * Returns the TLS credentials. It is called for each https:// request, and may throw. To change the
   * credentials for new connections, return a new object. By default only the system's CAs are trusted.
   */
  readonly tls?: () => TlsCredentials;
  /** Creates the agent for https:// requests. By default it connects directly, as nodes always do. */
  readonly createSecureAgent?: SecureAgentFactory;
}

type SecureAgentFactory = (options: SecureAgentOptions, connectTimeoutMs: number) => SecureAgent;

/**
 * The `Transport` over real sockets. A response occupies its connection until the caller reads the body to
 * its end, stops iterating over it, or aborts the request's signal.
 */
export class RealTransport implements Transport {
  readonly #clock: Clock;
  readonly #connectTimeoutMs: number;
  readonly #tls: () => TlsCredentials;
  readonly #createSecureAgent: SecureAgentFactory;
  readonly #agent = new http.Agent(AGENT_OPTIONS);
  #secure: SecureClient | undefined;
  readonly #exchanges = new Set<Exchange>();
  /**
   * The URLs at which a server has answered, so that their scheme is known to be right. A refused connection
   * removes its URL, because the server may come back with a certificate.
   */
  readonly #answeredUrls = new Set<string>();
  #isClosed = false;

  constructor(options: RealTransportOptions) {
    this.#clock = options.clock;
    this.#connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
    this.#tls = options.tls ?? (() => NO_TLS);
    this.#createSecureAgent = options.createSecureAgent ?? ((settings) => new https.Agent(settings));
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const label = `${request.method} ${baseUrl}${request.target.split('?', 1)[0]}`;
    if (this.#isClosed) throw notSent(baseUrl, label, new Error('the transport is closed'));
    if (request.signal?.aborted === true) throw notSent(baseUrl, label, request.signal.reason);

    const isSecure = baseUrl.startsWith('https:');
    const ownBody = ownBodyOf(request, isSecure);
    const secure = isSecure ? this.#secureOf(this.#tls()) : undefined;
    let outgoing: ClientRequest;
    try {
      const address = addressOf(baseUrl, request.target);
      const options = { ...address, method: request.method, headers: headersOf(request) };
      const security = secure && { servername: address.servername, secureContext: secure.context };
      outgoing = (isSecure ? https : http).request(
        ownBody === undefined
          ? { ...options, agent: secure?.agent ?? this.#agent }
          : {
              ...options,
              defaultPort: isSecure ? 443 : 80,
              createConnection: ({ host, port }) =>
                ownBody.connect({ host: host!, port: Number(port), ...security }),
            },
      );
    } catch (error) {
      throw notSent(baseUrl, label, error);
    }

    const exchange = new Exchange(label, outgoing, request, ownBody, this.#answeredUrls.has(baseUrl));
    this.#exchanges.add(exchange);
    outgoing.once('close', () => this.#exchanges.delete(exchange));
    exchange.limitConnecting(this.#clock, this.#connectTimeoutMs);
    try {
      const response = await exchange.response;
      if (this.#answeredUrls.size < LIMITS.membersMax) this.#answeredUrls.add(baseUrl);
      return response;
    } catch (error) {
      if (error instanceof TransportError && error.isRefused) this.#answeredUrls.delete(baseUrl);
      throw error;
    }
  }

  addsNoToken(): boolean {
    return true;
  }

  /** Aborts all running requests, and resolves when all connections are closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      [...this.#exchanges].map((exchange) => exchange.abort(new Error('the transport is closed'))),
    );
    this.#agent.destroy();
    this.#secure?.agent.destroy();
  }

  #secureOf(credentials: TlsCredentials): SecureClient {
    if (this.#secure?.credentials !== credentials) {
      // The old agent needs no cleanup: its running requests finish, and the peers close its idle
      // connections.
      const context = contextOf(credentials);
      const agent = this.#createSecureAgent(
        { ...AGENT_OPTIONS, secureContext: context },
        this.#connectTimeoutMs,
      );
      this.#secure = { credentials, context, agent };
    }
    return this.#secure;
  }
}

/** What HTTPS requests with the same credentials share. */
interface SecureClient {
  readonly credentials: TlsCredentials;
  readonly context: SecureContext;
  readonly agent: SecureAgent;
}

/** Returns a body that is read from a socket of its own, past node:http, if the request asks for one. */
function ownBodyOf(request: TransportRequest, isSecure: boolean): SocketBody | undefined {
  // Over TLS, reusing buffers saves nothing, because decrypting allocates new buffers anyway.
  const isLent = request.borrowsBody === true && !isSecure;
  return isLent || request.leavesUnread === true ? new SocketBody(request.method, isLent) : undefined;
}

const AGENT_OPTIONS = {
  keepAlive: true,
  // Replication streams hold their connections indefinitely, so they could use up any limit.
  maxSockets: Infinity,
  maxFreeSockets: IDLE_CONNECTIONS_MAX,
  // Node.js applies this timeout only to idle connections.
  timeout: IDLE_MS_MAX,
} as const;

const WITHOUT_ANSWER = 'it closed the connection without an answer';
const HTTPS_HINT = '; maybe it speaks HTTPS (then its URL begins with https://)';

/** One request and its response. An exchange lasts until both have ended. */
class Exchange {
  /** Resolves when the head of the response has arrived. */
  readonly response: Promise<TransportResponse>;

  readonly #label: string;
  readonly #outgoing: ClientRequest;
  readonly #ownBody: SocketBody | undefined;
  readonly #isSchemeKnown: boolean;
  #isConnected = false;
  #isRequestComplete = false;
  #isAnswered = false;
  #connectTimer: Timer | undefined;
  /** Errors report this in place of the vague `socket hang up` that an abort causes. */
  #abortReason: unknown;

  constructor(
    label: string,
    outgoing: ClientRequest,
    request: TransportRequest,
    ownBody: SocketBody | undefined,
    isSchemeKnown: boolean,
  ) {
    this.#label = label;
    this.#outgoing = outgoing;
    this.#ownBody = ownBody;
    this.#isSchemeKnown = isSchemeKnown;

    outgoing.on('socket', (socket) => {
      // Over TLS, the request leaves only after the server's certificate has been verified.
      if (socket.connecting) {
        socket.once(outgoing.protocol === 'https:' ? 'secureConnect' : 'connect', () => this.#connected());
      } else {
        this.#connected();
      }
    });
    this.response = new Promise((resolve, reject) => {
      outgoing.on('response', (message) => resolve(this.#accept(message)));
      // After the response head, `reject` has no effect, and the caller gets the error from the body.
      outgoing.on('error', (error) => reject(this.describe(error)));
      outgoing.once('close', () => {
        this.#connectTimer?.cancel();
        reject(this.describe(new Error('the connection was closed before the answer')));
      });
    });

    const { signal } = request;
    if (signal !== undefined) {
      const onAbort = (): void => void this.abort(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      outgoing.once('close', () => signal.removeEventListener('abort', onAbort));
    }
    this.#send(request.body);
  }

  limitConnecting(clock: Clock, connectTimeoutMs: number): void {
    if (this.#isConnected) return;
    this.#connectTimer = clock.setTimer(connectTimeoutMs, () => {
      void this.abort(new Error(`no connection within ${connectTimeoutMs} ms`));
    });
  }

  /** Destroys the connection; resolves when it is gone. */
  abort(reason: unknown): Promise<void> {
    this.#abortReason ??= reason;
    return new Promise((resolve) => {
      if (this.#outgoing.closed) {
        resolve();
        return;
      }
      this.#outgoing.once('close', resolve);
      // An unhandled error would crash the process, and Node.js removes its own listener if the response ends
      // in this turn of the event loop.
      this.#outgoing.socket?.on('error', () => {});
      if (this.#isConnected && !(this.#isAnswered && this.#isRequestComplete)) this.#resetConnection();
      this.#outgoing.destroy(this.describe(reason));
    });
  }

  /**
   * Makes the connection close with a TCP reset, so that the kernel drops unsent bytes.
   *
   * After a normal close, the kernel would keep trying to send the request. An aborted write could then
   * arrive minutes later, when a network outage ends, and be executed. By then the client may have read the
   * key and concluded that the write never happened.
   */
  #resetConnection(): void {
    const socket: (Socket & { resetAndClosing?: boolean }) | null = this.#outgoing.socket;
    // A TCP reset would fail if the socket's sending side is already closed.
    if (socket === null || socket.writableEnded) return;
    if (socket instanceof TLSSocket) resetAtClose(socket);
    // This internal Node.js flag makes `destroy` send a reset. The public `socket.resetAndDestroy()` won't
    // do, because it first waits until all pending bytes are sent.
    else socket.resetAndClosing = true;
  }

  describe(error: unknown): TransportError {
    const cause = this.#abortReason ?? error;
    const isWithoutAnswer = this.#isWithoutAnswer(cause);
    const reason = isWithoutAnswer ? WITHOUT_ANSWER : reasonOf(cause);
    const maySpeakHttps = isWithoutAnswer && !this.#isSchemeKnown;
    return new TransportError(`${this.#label}: ${reason}${maySpeakHttps ? HTTPS_HINT : ''}`, {
      cause,
      mayHaveArrived: this.#isConnected,
      involvesTls: maySpeakHttps || this.#outgoing.protocol === 'https:',
    });
  }

  /** Returns true if the server dropped a plain HTTP connection without a byte, as a TLS server does. */
  #isWithoutAnswer(cause: unknown): boolean {
    const { code } = (cause ?? {}) as NodeJS.ErrnoException;
    return (
      (code === 'ECONNRESET' || code === 'EPIPE') &&
      this.#outgoing.protocol === 'http:' &&
      this.#outgoing.socket?.bytesRead === 0
    );
  }

  #connected(): void {
    this.#isConnected = true;
    this.#connectTimer?.cancel();
  }

  #accept(message: IncomingMessage): TransportResponse {
    this.#isAnswered = true;
    message.once('end', () => {
      // An endless request body would otherwise hold the connection forever.
      if (!this.#isRequestComplete) {
        void this.abort(new Error('the peer answered without reading the whole request'));
      }
    });
    const chunks = this.#ownBody?.take(message) ?? new PulledBody(message);
    return {
      status: message.statusCode!,
      headers: Object.fromEntries(
        Object.entries(message.headers).map(([name, value]) => [name, String(value)]),
      ),
      body: new ResponseBody(message, chunks, this),
    };
  }

  #send(body: TransportRequest['body']): void {
    if (body === undefined || body instanceof Uint8Array) {
      this.#isRequestComplete = true;
      this.#outgoing.end(body);
    } else {
      // Send the head now, because the first chunk of the body may be minutes away.
      this.#outgoing.flushHeaders();
      void this.#pump(body[Symbol.asyncIterator]());
    }
  }

  /** Streams the request body, and aborts the request if `source` throws. It never rejects. */
  async #pump(source: AsyncIterator<Uint8Array>): Promise<void> {
    const outgoing = this.#outgoing;
    const outlet = new ChunkOutlet(outgoing);
    // Do not await the iterator's end, because it may be waiting forever for its next chunk.
    outgoing.once('close', () => {
      if (!this.#isRequestComplete) source.return?.().catch(() => {});
    });
    try {
      while (!outgoing.destroyed) {
        const { done, value } = await source.next();
        if (outgoing.destroyed) return;
        if (done === true) {
          this.#isRequestComplete = true;
          outgoing.end();
          return;
        }
        if (!outlet.trySend(value) && !outgoing.write(value)) await this.#drained();
      }
    } catch (error) {
      await this.abort(error);
    }
  }

  #drained(): Promise<void> {
    const outgoing = this.#outgoing;
    return new Promise((resolve) => {
      const done = (): void => {
        outgoing.off('drain', done);
        outgoing.off('close', done);
        resolve();
      };
      outgoing.once('drain', done);
      outgoing.once('close', done);
    });
  }
}

/** The internal TCP handle of Node.js. It calls `done` once it is closed, and never after a failed reset. */
interface TcpHandle {
  close: (done?: () => void) => void;
  readonly reset: (done?: () => void) => number;
}

/**
 * Makes a TLS socket reset its underlying TCP connection when it closes. If this Node.js version hides the
 * TCP handle, the socket closes normally.
 */
function resetAtClose(socket: TLSSocket): void {
  const tcp = (socket as { _handle?: { _parent?: Partial<TcpHandle> } | null })._handle?._parent;
  if (typeof tcp?.reset !== 'function' || typeof tcp.close !== 'function') return;
  const { close, reset } = tcp;
  tcp.close = (done) => {
    if (reset.call(tcp, done) !== 0) close.call(tcp, done);
  };
}

/** A response body that reads from the connection only on demand. A slow reader thus slows the peer down. */
class ResponseBody implements AsyncIterable<Uint8Array> {
  readonly #message: IncomingMessage;
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #exchange: Exchange;
  #isTaken = false;

  constructor(message: IncomingMessage, chunks: AsyncIterator<Uint8Array>, exchange: Exchange) {
    this.#message = message;
    this.#chunks = chunks;
    this.#exchange = exchange;
    // Without a listener, an error between two reads would crash the process. The next read reports it.
    message.on('error', () => {});
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    assert(!this.#isTaken, 'a response body can be read once');
    this.#isTaken = true;
    const fail = (error: unknown): never => {
      throw this.#exchange.describe(error);
    };
    return {
      next: () => this.#chunks.next().catch(fail),
      return: async () => {
        // Only a complete body leaves the connection fit for the next request.
        if (!this.#message.readableEnded) {
          await this.#exchange.abort(new Error('the reader left the body early'));
        }
        return { done: true, value: undefined };
      },
    };
  }
}

/** @throws Error if the URL is not a valid http:// or https:// URL. */
function addressOf(baseUrl: string, target: string): RequestOptions {
  assert(target.startsWith('/'), `target ${target} does not begin with /`);
  const url = URL.parse(baseUrl);
  if (url === null) {
    throw new Error(`${JSON.stringify(baseUrl)} is not a URL; expected one like http://host:4455`);
  }
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    throw new Error(`${url.protocol}// is not supported; expected http:// or https://`);
  }
  // The socket API does not accept the brackets around an IPv6 address.
  const hostname = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return {
    protocol: url.protocol,
    hostname,
    // The certificate must match the URL's host, whatever the Host header says.
    servername: serverNameOf(hostname),
    port: url.port === '' ? (url.protocol === 'https:' ? 443 : 80) : Number(url.port),
    // Append the target unparsed, because `URL` would normalise a key that contains `..` or a bare `%`.
    path: url.pathname.replace(/\/$/, '') + target,
  };
}

/** Marks a streamed body as chunked, because Node.js would not do that for a GET request. */
function headersOf({ body, headers }: TransportRequest): Record<string, string> {
  if (body === undefined || 'content-length' in headers) return headers;
  if (body instanceof Uint8Array) return { ...headers, 'content-length': String(body.length) };
  return { ...headers, 'transfer-encoding': 'chunked' };
}

function notSent(baseUrl: string, label: string, cause: unknown): TransportError {
  return new TransportError(`${label}: ${reasonOf(cause)}`, {
    cause,
    mayHaveArrived: false,
    involvesTls: baseUrl.startsWith('https:'),
  });
}
