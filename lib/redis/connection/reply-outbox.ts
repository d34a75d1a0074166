import type { Socket } from 'node:net';
import { sizeOfWords } from '../../evaluator/resp/words.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';

/** Holds the replies that wait for a full socket. The socket would keep a costly record for each small write. */
export class ReplyOutbox {
  readonly #socket: Socket;
  readonly #backlog: Bytes[] = [];
  #backlogBytes = 0;
  /** The size of the shared buffers in the socket. Their owner counts each once for all connections. */
  #sharedBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('drain', () => this.flush());
    socket.on('close', () => this.flush());
  }

  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  get heldBytes(): number {
    return this.#backlogBytes + Math.max(0, this.#socket.writableLength - this.#sharedBytes);
  }

  send(encoded: Bytes): void {
    this.#backlog.push(encoded);
    this.#backlogBytes += sizeOfWords([encoded]);
    if (!this.#socket.writableNeedDrain) this.flush();
  }

  /** Sends a buffer without a copy. Calls `onSent` when the socket needs it no longer. */
  sendShared(encoded: Buffer, onSent: () => void): void {
    this.flush();
    this.#sharedBytes += encoded.length;
    this.#socket.write(encoded, () => {
      this.#sharedBytes -= encoded.length;
      onSent();
    });
  }

  /** Hands the backlog to the socket, or drops it if the client has gone. */
  flush(): void {
    const backlog = this.#backlog.splice(0);
    this.#backlogBytes = 0;
    if (backlog.length > 0 && this.#socket.writable) this.#socket.write(backlog.join(''), 'latin1');
  }
}
