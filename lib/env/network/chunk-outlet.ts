import type { OutgoingMessage } from 'node:http';
import { KIB } from '../../base/limits.ts';
import { SocketOutlet } from './socket-outlet.ts';

const CHUNK_BYTES_MAX = 32 * KIB;
const FRAMING_BYTES_MAX = 8;
const CRLF = 0x0d0a;
const FRAMED = Buffer.allocUnsafeSlow(CHUNK_BYTES_MAX + FRAMING_BYTES_MAX);

/**
 * Sends small chunks of an endless HTTP body straight to the socket. node:http would queue four writes for each
 * chunk, and send them in a later tick. Every write at `ack=step` waits for two such chunks.
 */
export class ChunkOutlet {
  readonly #message: OutgoingMessage;
  #outlet: SocketOutlet | undefined;

  /** @param message a request or response whose headers have been flushed. */
  constructor(message: OutgoingMessage) {
    this.#message = message;
  }

  /**
   * Sends a chunk, unless it is large or earlier output is still waiting.
   * @returns false if nothing was sent. The caller must then write to the message, and mind its backpressure.
   */
  trySend(chunk: Uint8Array): boolean {
    // An empty chunk would end the body.
    if (chunk.length === 0) return true;
    const { socket, chunkedEncoding, writableLength } = this.#message;
    const isIdle = socket?.writable === true && writableLength === 0;
    if (!isIdle || !chunkedEncoding || chunk.length > CHUNK_BYTES_MAX) return false;

    let end = writeLine(chunk.length.toString(16), 0);
    FRAMED.set(chunk, end);
    end = writeLine('', end + chunk.length);
    this.#outlet ??= new SocketOutlet(socket);
    this.#outlet.write(FRAMED, 0, end);
    return true;
  }
}

/** Returns the line's end. For a few bytes, this loop is cheaper than the native `Buffer.write`. */
function writeLine(text: string, offset: number): number {
  for (let index = 0; index < text.length; index += 1) FRAMED[offset + index] = text.charCodeAt(index);
  return FRAMED.writeUInt16BE(CRLF, offset + text.length);
}
