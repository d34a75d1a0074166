/**
 * Requests between nodes over node:http and node:https. A server that can't prove its name is asked nothing.
 *
 * Both bodies flow at the same time and either may be endless: the log arrives in a response that
 * never ends, confirmations leave in a request that never ends. So a response is handed over as soon
 * as its head is here, and the request goes on behind it.
 *
 * No time-out but the one for connecting: whoever waits knows better how long, and has `signal`.
 */
import type { AgentOptions, ClientRequest, IncomingMessage } from 'node:http';
import type { Agent as SecureAgent, RequestOptions } from 'node:https';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { assert } from '../../base/errors.ts';
import type { Clock, Timer } from '../time/clock.ts';
import { LentBody } from './lent-body.ts';
import { http, https } from './node-http.ts';
import { contextOf, reasonOf, serverNameOf } from './tls-client.ts';
import { NO_TLS, type TlsCredentials } from './tls-credentials.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from './transport.ts';

/** Connections kept for the next request, per peer. */
const IDLE_CONNECTIONS_MAX = 16;
/**
 * Below the 75 s of a node. Without a limit of its own Node's agent does not heed the server's, and a write
 * could meet its close.
 */
const IDLE_MS_MAX = 60_000;

/** A peer in the same data centre answers a SYN within milliseconds; this leaves room for two lost ones. */
const CONNECT_TIMEOUT_MS = 3_000;

export interface RealTransportOptions {
  readonly clock: Clock;
  /** Name look-up and handshakes together. Default: 3 s. */
  readonly connectTimeoutMs?: number;
  /**
   * Asked for each request to an https:// URL, and may throw; another object is for new connections. Default:
   * the system's CAs alone.
   */
  readonly tls?: () => TlsCredentials;
}

/** A response holds its connection until its body is read to the end or left, or the signal aborts. */
export class RealTransport implements Transport {
  readonly #clock: Clock;
  readonly #connectTimeoutMs: number;
  readonly #tls: () => TlsCredentials;
  readonly #agent = new http.Agent(AGENT_OPTIONS);
  /** For answers of which nothing is read ahead: a socket that holds a byte reads no more. */
  readonly #unhurriedAgent = new http.Agent({ ...AGENT_OPTIONS, readableHighWaterMark: 1 } as AgentOptions);
  /** For the credentials that it was made with. */
  #secureAgent: { readonly agent: SecureAgent; readonly credentials: TlsCredentials } | undefined;
  readonly #exchanges = new Set<Exchange>();
  #isClosed = false;

  constructor(options: RealTransportOptions) {
    this.#clock = options.clock;
    this.#connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
    this.#tls = options.tls ?? (() => NO_TLS);
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const label = `${request.method} ${baseUrl}${request.target.split('?', 1)[0]}`;
    if (this.#isClosed) throw notSent(baseUrl, label, new Error('the transport is closed'));
    if (request.signal?.aborted === true) throw notSent(baseUrl, label, request.signal.reason);

    const isSecure = baseUrl.startsWith('https:');
    // What comes over TLS is made anew by decrypting it: there is nothing to be had.
    const lent = request.borrowsBody === true && !isSecure ? new LentBody() : undefined;
    const agent = isSecure
      ? this.#agentOf(this.#tls())
      : request.leavesUnread === true
        ? this.#unhurriedAgent
        : this.#agent;
    let outgoing: ClientRequest;
    try {
      const options = {
        ...addressOf(baseUrl, request.target),
        method: request.method,
        headers: headersOf(request),
      };
      if (lent !== undefined) {
        outgoing = http.request({
          ...options,
          createConnection: ({ host, port }) => lent.connect({ host: host!, port: Number(port) }),
        });
      } else {
        outgoing = isSecure ? https.request({ ...options, agent }) : http.request({ ...options, agent });
      }
    } catch (error) {
      throw notSent(baseUrl, label, error);
    }

    const exchange = new Exchange(label, outgoing, request, lent);
    this.#exchanges.add(exchange);
    outgoing.once('close', () => this.#exchanges.delete(exchange));
    exchange.limitConnecting(this.#clock, this.#connectTimeoutMs);
    return await exchange.response;
  }

  /** Breaks off what is under way; resolves when all connections are gone. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      [...this.#exchanges].map((exchange) => exchange.breakOff(new Error('the transport is closed'))),
    );
    this.#agent.destroy();
    this.#unhurriedAgent.destroy();
    this.#secureAgent?.agent.destroy();
  }

  #agentOf(credentials: TlsCredentials): SecureAgent {
    if (this.#secureAgent?.credentials !== credentials) {
      // What the one before has open is used to its end; its idle connections are closed by their peers.
      this.#secureAgent = {
        agent: new https.Agent({ ...AGENT_OPTIONS, secureContext: contextOf(credentials) }),
        credentials,
      };
    }
    return this.#secureAgent.agent;
  }
}

const AGENT_OPTIONS = {
  keepAlive: true,
  // Endless streams hold their connections for ever: any limit per peer would let them starve the rest.
  maxSockets: Infinity,
  maxFreeSockets: IDLE_CONNECTIONS_MAX,
  // Of idle connections alone: those in use only hear of it.
  timeout: IDLE_MS_MAX,
} as const;

const WITHOUT_ANSWER =
  'it closed the connection without an answer; maybe it speaks HTTPS (then its URL begins with https://)';

/** One request and its response, from the first byte to the last of both. */
class Exchange {
  /** The head of the answer. */
  readonly response: Promise<TransportResponse>;

  readonly #label: string;
  readonly #outgoing: ClientRequest;
  readonly #lent: LentBody | undefined;
  readonly #incoming = Promise.withResolvers<TransportResponse>();
  #isConnected = false;
  #isRequestComplete = false;
  #isAnswered = false;
  #connectTimer: Timer | undefined;
  /** Why this side broke it off: says more than the `socket hang up` that follows. */
  #brokenOffBy: unknown;

  constructor(label: string, outgoing: ClientRequest, request: TransportRequest, lent: LentBody | undefined) {
    this.#label = label;
    this.#outgoing = outgoing;
    this.#lent = lent;
    this.response = this.#incoming.promise;

    outgoing.on('socket', (socket) => {
      // A request to a server that has not proved its name yet stays here.
      if (socket.connecting) {
        socket.once(outgoing.protocol === 'https:' ? 'secureConnect' : 'connect', () => this.#connected());
      } else {
        this.#connected();
      }
    });
    outgoing.on('response', (message) => this.#incoming.resolve(this.#accept(message)));
    // After the head has arrived this changes nothing; the body reports its own end.
    outgoing.on('error', (error) => this.#incoming.reject(this.describe(error)));
    outgoing.once('close', () => {
      this.#connectTimer?.cancel();
      this.#incoming.reject(this.describe(new Error('the connection was closed before the answer')));
    });

    const { signal } = request;
    if (signal !== undefined) {
      const onAbort = (): void => void this.breakOff(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      outgoing.once('close', () => signal.removeEventListener('abort', onAbort));
    }
    this.#send(request.body);
  }

  limitConnecting(clock: Clock, connectTimeoutMs: number): void {
    if (this.#isConnected) return;
    this.#connectTimer = clock.setTimer(connectTimeoutMs, () => {
      void this.breakOff(new Error(`no connection within ${connectTimeoutMs} ms`));
    });
  }

  /** Destroys the connection; resolves when it is gone. */
  breakOff(reason: unknown): Promise<void> {
    this.#brokenOffBy ??= reason;
    return new Promise((resolve) => {
      if (this.#outgoing.closed) {
        resolve();
        return;
      }
      this.#outgoing.once('close', resolve);
      // Where the response happens to end in this same turn, Node takes its own listener off the socket
      // before the error comes, which would then end the process.
      this.#outgoing.socket?.on('error', () => {});
      if (this.#isConnected && !(this.#isAnswered && this.#isRequestComplete)) this.#takeBack();
      this.#outgoing.destroy(this.describe(reason));
    });
  }

  /**
   * A socket that is closed leaves the kernel with what the peer has not taken yet. After a break in the
   * network that would arrive minutes later, when a client has long been told to look what became of its
   * write, and has looked. A reset drops it.
   */
  #takeBack(): void {
    const socket: (Socket & { resetAndClosing?: boolean }) | null = this.#outgoing.socket;
    // After an end a reset fails.
    if (socket === null || socket.writableEnded) return;
    if (socket instanceof TLSSocket) resetAtClose(socket);
    // What Node's own `resetAndDestroy` sets, which would first wait until all is sent.
    else socket.resetAndClosing = true;
  }

  describe(error: unknown): TransportError {
    const cause = this.#brokenOffBy ?? error;
    const isWithoutAnswer = this.#isWithoutAnswer(cause);
    // Node keeps the whole request back until there is a connection.
    return new TransportError(`${this.#label}: ${isWithoutAnswer ? WITHOUT_ANSWER : reasonOf(cause)}`, {
      cause,
      mayHaveArrived: this.#isConnected,
      involvesTls: isWithoutAnswer || this.#outgoing.protocol === 'https:',
    });
  }

  /** A server that expects TLS goes so, and says nothing. Node calls it a `socket hang up`. */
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
      // The peer has said all it had to say. To go on sending would hold the connection for ever.
      if (!this.#isRequestComplete) {
        void this.breakOff(new Error('the peer answered without reading the whole request'));
      }
    });
    const chunks =
      this.#lent?.take(message) === true ? this.#lent : message.iterator({ destroyOnReturn: true });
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
      // The peer shall see the head now, not together with a first chunk that may be minutes away.
      this.#outgoing.flushHeaders();
      void this.#pump(body[Symbol.asyncIterator]());
    }
  }

  /** Never rejects: a source that fails breaks the exchange off. */
  async #pump(source: AsyncIterator<Uint8Array>): Promise<void> {
    const outgoing = this.#outgoing;
    // When the exchange ends first, the source may be in the middle of a wait without end: tell it,
    // but don't wait for it.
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
        if (!outgoing.write(value)) await this.#drained();
      }
    } catch (error) {
      await this.breakOff(error);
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

/**
 * A TCP connection as Node has it inside. `close` and `reset` call back when it is closed; a reset that fails
 * does not.
 */
interface TcpHandle {
  close: (done?: () => void) => void;
  readonly reset: (done?: () => void) => number;
}

/**
 * TLS has no reset, but the connection below it, which it closes in the end. Where a Node does not show that
 * one, it is closed as ever.
 */
function resetAtClose(socket: TLSSocket): void {
  const tcp = (socket as { _handle?: { _parent?: Partial<TcpHandle> } | null })._handle?._parent;
  if (typeof tcp?.reset !== 'function' || typeof tcp.close !== 'function') return;
  const { close, reset } = tcp;
  tcp.close = (done) => {
    if (reset.call(tcp, done) !== 0) close.call(tcp, done);
  };
}

/** Pulls from the connection only what is asked for, so a slow reader slows the peer down. */
class ResponseBody implements AsyncIterable<Uint8Array> {
  readonly #message: IncomingMessage;
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #exchange: Exchange;
  #isTaken = false;

  constructor(message: IncomingMessage, chunks: AsyncIterator<Uint8Array>, exchange: Exchange) {
    this.#message = message;
    this.#chunks = chunks;
    this.#exchange = exchange;
    // A break between two reads is reported by the next read; unheard, it would end the process.
    message.on('error', () => {});
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    assert(!this.#isTaken, 'a response body can be read once');
    this.#isTaken = true;
    return {
      next: async () => {
        try {
          return await this.#chunks.next();
        } catch (error) {
          throw this.#exchange.describe(error);
        }
      },
      return: async () => {
        // A body that was read to its end leaves its connection to the next request.
        if (!this.#message.readableEnded) {
          await this.#exchange.breakOff(new Error('the reader left the body early'));
        }
        return { done: true, value: undefined };
      },
    };
  }
}

/** @throws Error where the URL is not one this transport can reach. */
function addressOf(baseUrl: string, target: string): RequestOptions {
  assert(target.startsWith('/'), `target ${target} does not begin with /`);
  const url = URL.parse(baseUrl);
  if (url === null) {
    throw new Error(`${JSON.stringify(baseUrl)} is not a URL; expected one like http://host:4455`);
  }
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    throw new Error(`${url.protocol}// is not supported; expected http:// or https://`);
  }
  // A URL writes an IPv6 address in brackets, a socket wants it without.
  const hostname = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return {
    protocol: url.protocol,
    hostname,
    // What the certificate has to be for, whatever the headers say.
    servername: serverNameOf(hostname),
    port: url.port === '' ? (url.protocol === 'https:' ? 443 : 80) : Number(url.port),
    // As it came: URL would normalise a key that contains `..` or a bare `%`.
    path: url.pathname.replace(/\/$/, '') + target,
  };
}

/** A body whose length nobody named is chunked, also where Node would not expect one (GET). */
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
