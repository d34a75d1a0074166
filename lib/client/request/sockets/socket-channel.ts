/** A channel that speaks HTTP/1.1 on the sockets of Node.js. `node:http` costs more than a node needs for a read. */
import { CodedError } from '../../../base/coded-error.ts';
import { RUNTIME_TIMERS } from '../../time/timers.ts';
import type { Channel, HttpRequest, HttpResponse } from '../channel.ts';
import { transportErrorOf } from '../connection-failure.ts';
import { IDLE_CONNECTION_MS } from '../node-channel.ts';
import type { RequestAbort } from '../request-abort.ts';
import { type ConnectionOwner, HttpConnection, type StreamSocket } from './http-connection.ts';

const READ_BYTES = 64 * 1024;
const NOT_IN_HEAD = /[^ -~]/;

/** @param ca all CAs to trust, in place of the runtime's default ones. */
export function socketChannel(ca?: string[]): Channel {
  const pools = new Map<string, ConnectionPool>();
  return {
    timers: RUNTIME_TIMERS,
    addsNoToken: () => true,
    send(url, request, abort) {
      if (abort.isAborted) return Promise.reject(transportErrorOf(url, abort.reason));
      if (!pools.has(url)) pools.set(url, new ConnectionPool(url, ca));
      return pools.get(url)!.send(request, abort);
    },
  };
}

/** The connections to one URL. The client's lanes bound their number. */
class ConnectionPool implements ConnectionOwner {
  readonly url: string;
  readonly connect: ConnectionOwner['connect'];
  readonly #host: string;
  readonly #basePath: string;
  /** The connection that was used last comes last. */
  #idle: { readonly connection: HttpConnection; readonly sinceMs: number }[] = [];

  constructor(url: string, ca: string[] | undefined) {
    const parsed = new URL(url);
    this.url = url;
    this.connect = connectorOf(parsed, ca);
    this.#host = parsed.host;
    this.#basePath = parsed.pathname.replace(/\/$/, '');
  }

  send(request: HttpRequest, abort: RequestAbort): Promise<HttpResponse> {
    const message = this.#encode(request);
    const staleMs = RUNTIME_TIMERS.monotonicMs() - IDLE_CONNECTION_MS;
    while (this.#idle.length > 0 && this.#idle[0]!.sinceMs < staleMs) this.#idle[0]!.connection.close();
    const connection = this.#idle.pop()?.connection ?? new HttpConnection(this);
    return connection.send(request.method, message, abort);
  }

  onIdle(connection: HttpConnection): void {
    this.#idle.push({ connection, sinceMs: RUNTIME_TIMERS.monotonicMs() });
  }

  onClosed(closed: HttpConnection): void {
    this.#idle = this.#idle.filter(({ connection }) => connection !== closed);
  }

  #encode({ method, target, headers = {}, body = '' }: HttpRequest): string | Uint8Array {
    let head = `${method} ${this.#basePath}${target} HTTP/1.1\r\nhost: ${this.#host}\r\n`;
    for (const name in headers) {
      const value = headers[name]!;
      if (NOT_IN_HEAD.test(value)) {
        throw new CodedError('bad-request', `the header ${name} is not plain ASCII`);
      }
      head += `${name}: ${value}\r\n`;
    }
    if (method === 'GET' || method === 'HEAD') return `${head}\r\n`;
    const content = body as string | Uint8Array;
    head += `content-length: ${Buffer.byteLength(content)}\r\n\r\n`;
    return typeof content === 'string' ? head + content : Buffer.concat([Buffer.from(head), content]);
  }
}

function connectorOf(
  { protocol, hostname, port }: URL,
  ca: string[] | undefined,
): ConnectionOwner['connect'] {
  const net = process.getBuiltinModule('node:net');
  const tls = protocol === 'https:' ? process.getBuiltinModule('node:tls') : undefined;
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const address = { host, port: Number(port || (tls === undefined ? 80 : 443)) };
  const secure = tls && {
    secureContext: tls.createSecureContext({ ca }),
    servername: net.isIP(host) ? '' : host,
  };
  const buffer = Buffer.alloc(READ_BYTES);
  return (receive): StreamSocket => {
    const callback = (length: number): boolean => {
      receive(buffer.subarray(0, length));
      return true;
    };
    const options = { ...address, ...secure, onread: { buffer, callback } };
    const socket = tls === undefined ? net.connect(options) : tls.connect(options);
    return socket.setNoDelay().setKeepAlive(true, IDLE_CONNECTION_MS / 4);
  };
}
