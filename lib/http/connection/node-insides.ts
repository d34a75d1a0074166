/**
 * All that reaches past what Node documents, to make connections cheaper. It holds for Node 24, and each part
 * looks first whether it is so: where a version is made differently, the documented way is taken, which is
 * slower and does the same.
 */
import { writeSync } from 'node:fs';
import type { Server } from 'node:http';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { KIB } from '../../base/limits.ts';
import type { Outlet } from '../answer/answer-buffer.ts';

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

/**
 * Told that `length` bytes stand in the buffer, from the first on.
 * @returns false to stop reading.
 */
type OnRead = (length: number) => boolean;

/**
 * The memory that many sockets receive into. For every chunk Node makes a buffer of 64 KiB, cuts it to size
 * and wraps it, which costs an eighth of what a short request does. The option `onread` of net.Socket avoids
 * that: the system reads into the caller's own buffer. A server has no such option for the sockets that it
 * accepts, so they are given here what the constructor would have made of it. That has private names, which a
 * socket tells that is made with the option.
 */
export class InputBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(SIZE_BYTES);
  /** By length: what comes always begins with the first byte, and most requests are as long as one before. */
  readonly #views: Buffer[] = [];

  /**
   * From here on `socket` gives what it receives to `onBytes` instead of its stream; the bytes are valid
   * until that returns. Where that can't be, and for what is put back, it tells of `data` as ever.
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
  const nameOf = (value: unknown): symbol | undefined =>
    Object.getOwnPropertySymbols(socket).find((name) => insides[name] === value);
  const buffer = nameOf(option.buffer);
  const onRead = nameOf(option.callback);
  return buffer === undefined || onRead === undefined ? undefined : { buffer, onRead };
}

// ——— writing ———

/**
 * Writes to a socket's descriptor: the stream's own bookkeeping costs a tenth of what a short request does.
 * The stream gets a copy of what the system does not take at once, and all that follows until that has left.
 * With TLS, and on Windows, it gets everything.
 */
export class SocketOutlet implements Outlet {
  readonly #socket: Socket;
  readonly #isEncrypted: boolean;
  readonly #descriptor: number;
  readonly #onWritten: (() => void) | undefined;

  /** @param onDrain called when it is not busy any more. Of TLS the stream's `drain` says so. */
  constructor(socket: Socket, onDrain: () => void) {
    this.#socket = socket;
    this.#isEncrypted = socket instanceof TLSSocket;
    this.#descriptor = this.#isEncrypted ? -1 : descriptorOf(socket);
    this.#onWritten = this.#isEncrypted ? undefined : () => this.isBusy || onDrain();
  }

  /**
   * The client has to read first. TLS takes no write at once, so there the stream's own bound counts, until
   * it ends.
   */
  get isBusy(): boolean {
    return this.#isEncrypted && !this.#socket.writableEnded
      ? this.#socket.writableNeedDrain
      : this.#socket.writableLength > 0;
  }

  write(bytes: Buffer, start: number, end: number): void {
    const socket = this.#socket;
    // Its descriptor may belong to a file by now.
    if (socket.destroyed) return;
    const isIdle = socket.writableLength === 0;
    const taken = isIdle && this.#descriptor >= 0 ? this.#writeAtOnce(bytes, start, end) : 0;
    if (start + taken === end) return;
    const rest = bytes.subarray(start + taken, end);
    // An idle stream encrypts the bytes before `write` returns.
    socket.write(isIdle && this.#isEncrypted ? rest : Buffer.from(rest), this.#onWritten);
  }

  #writeAtOnce(bytes: Buffer, start: number, end: number): number {
    try {
      return writeSync(this.#descriptor, bytes, start, end - start);
    } catch {
      // The system has no room, or the connection is broken: the stream waits, or says so.
      return 0;
    }
  }
}

// ——— node:http ———

/** Has the server finish its answers when a client closes its sending side. By default it drops them. */
export function allowHalfOpen(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true });
}

/**
 * Gives a connection to a server of node:http, as if it had accepted it.
 * @returns what takes it back. That works between two requests: it returns false, and changes nothing, where
 * another one has begun, and where this Node does not say so.
 */
export function lend(socket: Socket, accept: (socket: Socket) => void): () => boolean {
  const before = listenersOf(socket);
  accept(socket);
  const added = listenersOf(socket).filter(
    ([event, listener]) => !before.some((each) => each[0] === event && each[1] === listener),
  );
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
  return socket
    .eventNames()
    .flatMap((event) =>
      socket
        .rawListeners(event as string)
        .map((listener) => [event as string, listener as Listener] as const),
    );
}
