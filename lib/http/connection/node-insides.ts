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
/**
 * For socket reads of up to this length, the `Buffer` view of the received bytes is cached and reused.
 * Requests are rarely longer.
 */
const KEPT_VIEW_BYTES_MAX = 4 * KIB;

/**
 * Called when `length` bytes have been read into the start of the buffer.
 * @returns false to stop reading.
 */
type OnRead = (length: number) => boolean;

/**
 * One read buffer that many sockets share. By default, Node.js allocates a new 64 KiB buffer for every read.
 * That accounts for an eighth of the cost of a short request.
 *
 * The `onread` option of net.Socket lets a socket reuse a buffer, but a server cannot pass options to the
 * sockets that it accepts. So this class sets the private fields behind that option directly.
 */
export class InputBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(SIZE_BYTES);
  /**
   * `#views[n]` caches a subarray of the first n bytes of the buffer. Requests often have the same length, so
   * this saves creating a subarray for each one.
   */
  readonly #views: Buffer[] = [];

  /**
   * Makes the socket read into the shared buffer and pass its input to `onBytes`. The input bypasses the
   * socket's stream. The bytes are valid only during the callback.
   *
   * The caller must still listen for `data` events, which deliver:
   * - any bytes that were put back with `socket.unshift`;
   * - all input, if the socket can't use the shared buffer.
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

/**
 * Finds the private symbols that Node.js uses as property keys for a socket's `onread` option. Returns
 * undefined if this version of Node.js has no such symbols.
 */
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

/**
 * Makes the server finish its responses when a client closes its sending side. By default, node:http drops
 * the unfinished responses.
 */
export function allowHalfOpen(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true });
}

/**
 * Gives a connection to a node:http server, as if the server had accepted it.
 *
 * Returns a function that takes the connection back between two requests. If the connection can't be taken
 * back, the function changes nothing and returns false. For example, another request may have begun, or this
 * version of Node.js may not expose its HTTP parser.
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
    // Do not take the connection back if the parser is in the middle of another request. `finish` returns an
    // error in that case, and the parser can still continue afterwards.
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
