/**
 * All that reaches past what Node documents, to make connections cheaper. It holds for Node 24, and each part looks first
 * whether it is so: where a version is made differently, the documented way is taken, which is slower and does the same.
 */
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { KIB } from '../../base/limits.ts';

/** What is used here of a socket's insides. */
interface SocketInsides {
  [name: symbol]: unknown;
  readonly _handle?: { readonly useUserBuffer?: (buffer: Buffer) => void; readonly fd?: number } | null;
  /** Of the server of node:http that has the connection. */
  readonly parser?: { readonly finish?: () => unknown } | null;
  /** The answer that is being sent. */
  readonly _httpMessage?: unknown;
}

function insidesOf(socket: Socket): SocketInsides {
  return socket as unknown as SocketInsides;
}

/** Below 0 where the connection is gone already, where it is not known, and on Windows. */
export function descriptorOf(socket: Socket): number {
  return insidesOf(socket)._handle?.fd ?? -1;
}

// ——— reading ———

/** As much as libuv would have it. */
const SIZE_BYTES = 64 * KIB;
/** Requests are rarely longer. */
const KEPT_VIEW_BYTES_MAX = 4 * KIB;

/** Told that `length` bytes stand in the buffer, from the first on. @returns false to stop reading. */
type OnRead = (length: number) => boolean;

/**
 * The memory that many sockets receive into. For every chunk Node makes a buffer of 64 KiB, cuts it to size and
 * wraps it, which costs an eighth of what a short request does. The option `onread` of net.Socket avoids that: the
 * system reads into the caller's own buffer. A server has no such option for the sockets that it accepts, so they
 * are given here what the constructor would have made of it. That has private names, which a socket tells that is
 * made with the option.
 */
export class InputBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(SIZE_BYTES);
  /** By length: what comes always begins with the first byte, and most requests are as long as one before. */
  readonly #views: Buffer[] = [];

  /**
   * From here on `socket` gives what it receives to `onBytes` instead of its stream; the bytes are valid until that
   * returns. Where that can't be, and for what is put back, it tells of `data` as ever.
   * @returns what gives further bytes to the stream.
   */
  open(socket: Socket, onBytes: (bytes: Buffer) => void): () => void {
    const insides = insidesOf(socket);
    if (NAMES === undefined || insides._handle?.useUserBuffer === undefined) return () => {};
    const { buffer, onRead } = NAMES;
    const setOnRead = (listener: OnRead): void => void (insides[onRead] = listener);
    setOnRead((length) => {
      onBytes(this.#view(length));
      return true;
    });
    if (insides[buffer] !== this.#bytes) {
      insides[buffer] = this.#bytes;
      insides._handle.useUserBuffer(this.#bytes);
    }
    return () => setOnRead((length) => socket.push(Buffer.from(this.#view(length))));
  }

  #view(length: number): Buffer {
    if (length > KEPT_VIEW_BYTES_MAX) return this.#bytes.subarray(0, length);
    return (this.#views[length] ??= this.#bytes.subarray(0, length));
  }
}

const NAMES = namesOfOnRead();

/** Undefined where a socket does not show them. */
function namesOfOnRead(): { readonly buffer: symbol; readonly onRead: symbol } | undefined {
  const option = { buffer: Buffer.alloc(1), callback: () => true };
  const socket = new Socket({ onread: option });
  const insides = insidesOf(socket);
  const nameOf = (value: unknown): symbol | undefined => Object.getOwnPropertySymbols(socket).find((name) => insides[name] === value);
  const buffer = nameOf(option.buffer);
  const onRead = nameOf(option.callback);
  return buffer === undefined || onRead === undefined ? undefined : { buffer, onRead };
}

// ——— writing ———

/**
 * Gives bytes to a socket without the stream's own bookkeeping, which costs a tenth of what a short request does.
 * A stream that holds nothing would hand a write to the socket's own `_write` at once, and then note, a tick
 * later, that it is done. Just that is shortened: what the system does not take at once is waited for here.
 *
 * TLS takes one write at a time, and none at once. There the stream keeps them in order.
 */
export class WriteShortcut {
  readonly #socket: Socket;
  readonly #isEncrypted: boolean;
  readonly #onDrain: () => void;
  /** Writes that the system has not taken yet. */
  #pendingCount = 0;
  #isWriting = false;

  /** @param onDrain called when the system has taken everything, after a time in which it had not. Of TLS the stream's `drain` says so. */
  constructor(socket: Socket, onDrain: () => void) {
    this.#socket = socket;
    this.#isEncrypted = socket instanceof TLSSocket;
    this.#onDrain = onDrain;
  }

  /** The system has not taken everything yet, and what was written must not change. */
  get isBusy(): boolean {
    return this.#pendingCount > 0 || (this.#isEncrypted && this.#socket.writableNeedDrain);
  }

  /** @param isOwn nobody changes the bytes later */
  write(bytes: Uint8Array, isOwn = false): void {
    if (this.#isEncrypted) {
      // An idle stream encrypts the bytes before `write` returns.
      this.#socket.write(isOwn || this.#socket.writableLength === 0 ? bytes : Buffer.from(bytes));
      return;
    }
    this.#pendingCount += 1;
    this.#isWriting = true;
    this.#socket._write(bytes, 'buffer' as BufferEncoding, this.#onWritten);
    this.#isWriting = false;
  }

  readonly #onWritten = (error?: Error | null): void => {
    this.#pendingCount -= 1;
    if (error != null) this.#socket.destroy(error);
    else if (!this.#isWriting && this.#pendingCount === 0) this.#onDrain();
  };
}

// ——— node:http ———

/**
 * Gives a connection to a server of node:http, as if it had accepted it.
 * @returns what takes it back. That works between two requests: it returns false, and changes nothing, where another one has
 * begun, and where this Node does not say so.
 */
export function lend(socket: Socket, accept: (socket: Socket) => void): () => boolean {
  const before = listenersOf(socket);
  accept(socket);
  const added = listenersOf(socket).filter(([event, listener]) => !before.some((each) => each[0] === event && each[1] === listener));
  return () => {
    const { parser, _httpMessage: answer } = insidesOf(socket);
    if (parser?.finish === undefined || answer != null || !socket.readable || !socket.writable) return false;
    // A parser that is in the middle of a request has an error for that, and can go on all the same.
    if (parser.finish() !== undefined) return false;
    for (const [event, listener] of added) socket.off(event, listener);
    // The server takes this for the end of the connection, and lets its parser go.
    for (const [event, listener] of added) if (event === 'close') listener.call(socket);
    socket.setTimeout(0);
    return true;
  };
}

type Listener = (this: Socket, ...values: unknown[]) => void;

function listenersOf(socket: Socket): readonly (readonly [event: string, listener: Listener])[] {
  return socket.eventNames().flatMap((event) => socket.rawListeners(event as string).map((listener) => [event as string, listener as Listener] as const));
}
