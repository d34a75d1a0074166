import type { Socket } from 'node:net';
import { MIB } from '../../../base/limits.ts';
import { sizeOfArgv } from '../../evaluator/resp/argv.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';

/** A large reply is written in parts, because `socket.write` would copy all of it at once. */
const PART_BYTES = MIB;

/**
 * Buffers replies while a socket's send buffer is full. Leaving that to the socket would use more memory,
 * because it allocates an object for each small write.
 */
export class ReplyOutbox {
  readonly #socket: Socket;
  readonly #backlog: Bytes[] = [];
  #backlogBytes = 0;
  /** Bytes taken from `#backlog` that did not fit into the socket. They are sent first. */
  #rest: Bytes = '';
  /** The size of the queued shared buffers. `Deliveries` accounts for them, so `heldBytes` does not. */
  #sharedBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('drain', () => this.#fillSocket());
    socket.on('close', () => this.flush());
  }

  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  get heldBytes(): number {
    return (
      this.#backlogBytes + this.#rest.length + Math.max(0, this.#socket.writableLength - this.#sharedBytes)
    );
  }

  send(encoded: Bytes): void {
    this.#backlog.push(encoded);
    this.#backlogBytes += sizeOfArgv([encoded]);
    this.#fillSocket();
  }

  /** Sends a buffer without copying it. Calls `onSent` when the socket no longer needs the buffer. */
  sendShared(encoded: Buffer, onSent: () => void): void {
    this.flush();
    this.#sharedBytes += encoded.length;
    this.#socket.write(encoded, () => {
      this.#sharedBytes -= encoded.length;
      onSent();
    });
  }

  /** Hands all replies to the socket, or drops them if the client has gone. */
  flush(): void {
    const replies = this.#rest + this.#takeBacklog();
    this.#rest = '';
    if (replies !== '' && this.#socket.writable) this.#socket.write(replies, 'latin1');
  }

  #fillSocket(): void {
    if (!this.#socket.writable) return this.flush();
    while (!this.#socket.writableNeedDrain && (this.#rest ||= this.#takeBacklog()) !== '') {
      const part = this.#rest.slice(0, PART_BYTES);
      this.#rest = this.#rest.slice(PART_BYTES);
      this.#socket.write(part, 'latin1');
    }
  }

  #takeBacklog(): Bytes {
    this.#backlogBytes = 0;
    return this.#backlog.splice(0).join('');
  }
}
