/**
 * Uses undocumented parts of Node.js 24 to make connections cheaper. Each optimization first checks that the
 * internals look as expected, and otherwise falls back to the slower, documented API.
 */
import type { Server } from 'node:http';
import { Socket } from 'node:net';
import { KIB } from '../../base/limits.ts';

/** The private members of a socket that this module uses. */
interface SocketInternals {
  [name: symbol]: unknown;
  readonly _handle?: { readonly useUserBuffer?: (buffer: Buffer) => void } | null;
  /** The HTTP parser, while a node:http server owns the connection. */
  readonly parser?: { readonly finish?: () => unknown } | null;
  /** The response that node:http is currently sending on this socket. */
  readonly _httpMessage?: unknown;
}

function internalsOf(socket: Socket): SocketInternals {
  return socket as unknown as SocketInternals;
}

// ——— Reading from sockets into a shared buffer ———

/** The size of the shared read buffer, which matches libuv's default read size. */
const SIZE_BYTES = 64 * KIB;
/** Reads up to this length reuse a cached view. Requests are rarely longer. */
const KEPT_VIEW_BYTES_MAX = 4 * KIB;

/**
 * Called when `length` bytes have been read into the start of the buffer.
 * @returns false to stop reading.
 */
type OnRead = (length: number) => boolean;

/**
 * One read buffer for many sockets. Node.js would allocate 64 KiB for each read, which is an eighth of the cost of
 * a short request. A server can't pass the option `onread` to the sockets that it accepts, so this class sets the
 * private fields behind it.
 */
export class InputBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(SIZE_BYTES);
  /** `#views[n]` is the buffer's first n bytes. Requests often have the same length. */
  readonly #views: Buffer[] = [];

  /**
   * Passes the socket's input to `onBytes` instead of its stream. The bytes are valid only during the callback.
   * `data` events still deliver what `unshift` has put back, and all input if the socket can't use the buffer.
   * @returns a function that sends the input to the stream again.
   */
  open(socket: Socket, onBytes: (bytes: Buffer) => void): () => void {
    const internals = internalsOf(socket);
    if (NAMES === undefined || internals._handle?.useUserBuffer === undefined) return () => {};
    const { buffer, onRead } = NAMES;
    const setOnRead = (listener: OnRead): void => void (internals[onRead] = listener);
    setOnRead((length) => {
      onBytes(this.#view(length));
      return true;
    });
    if (internals[buffer] !== this.#bytes) {
      internals[buffer] = this.#bytes;
      internals._handle.useUserBuffer(this.#bytes);
    }
    return () => setOnRead((length) => socket.push(Buffer.from(this.#view(length))));
  }

  #view(length: number): Buffer {
    if (length > KEPT_VIEW_BYTES_MAX) return this.#bytes.subarray(0, length);
    return (this.#views[length] ??= this.#bytes.subarray(0, length));
  }
}

const NAMES = namesOfOnRead();

/** Finds the private symbols behind `onread`, if this version of Node.js has them. */
function namesOfOnRead(): { readonly buffer: symbol; readonly onRead: symbol } | undefined {
  const option = { buffer: Buffer.alloc(1), callback: () => true };
  const socket = new Socket({ onread: option });
  const internals = internalsOf(socket);
  const nameOf = (value: unknown): symbol | undefined =>
    Object.getOwnPropertySymbols(socket).find((name) => internals[name] === value);
  const buffer = nameOf(option.buffer);
  const onRead = nameOf(option.callback);
  return buffer === undefined || onRead === undefined ? undefined : { buffer, onRead };
}

// ——— Controlling how node:http treats a connection ———

/** By default, node:http drops unfinished responses when a client closes its sending side. */
export function allowHalfOpen(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true });
}

/**
 * Gives a connection to a node:http server, as if the server had accepted it.
 * @returns a function that takes it back between two requests. That changes nothing and returns false if, for
 * example, another request has begun, or Node.js does not expose its parser.
 */
export function handOver(socket: Socket, accept: (socket: Socket) => void): () => boolean {
  const before = listenersOf(socket);
  accept(socket);
  const added = listenersOf(socket).filter(
    ([event, listener]) => !before.some((each) => each[0] === event && each[1] === listener),
  );
  return () => {
    const { parser, _httpMessage: answer } = internalsOf(socket);
    if (parser?.finish === undefined || answer != null || !socket.readable || !socket.writable) return false;
    // Within a request, `finish` returns an error, and the parser can still continue.
    if (parser.finish() !== undefined) return false;
    for (const [event, listener] of added) socket.off(event, listener);
    // Pretend to node:http that the socket has closed, so that node:http frees the socket's parser.
    for (const [event, listener] of added) if (event === 'close') listener.call(socket);
    socket.setTimeout(0);
    return true;
  };
}

type Listener = (this: Socket, ...values: unknown[]) => void;

function listenersOf(socket: Socket): readonly (readonly [event: string, listener: Listener])[] {
  return socket
    .eventNames()
    .flatMap((event) =>
      socket
        .rawListeners(event as string)
        .map((listener) => [event as string, listener as Listener] as const),
    );
}
