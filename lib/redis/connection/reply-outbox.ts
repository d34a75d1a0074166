import type { Socket } from 'node:net';
import { MIB } from '../../base/limits.ts';
import { sizeOfWords } from '../../evaluator/resp/words.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';

/** The socket copies what it is given at once, so a large reply goes in parts. */
const PART_BYTES = MIB;

/** Holds the replies that wait for a full socket. The socket would keep a costly record for each small write. */
export class ReplyOutbox {
  readonly #socket: Socket;
  readonly #backlog: Bytes[] = [];
  #backlogBytes = 0;
  /** The rest of the replies that have begun to leave. The backlog comes behind it. */
  #rest: Bytes = '';
  /** The size of the shared buffers in the socket. Their owner counts each once for all connections. */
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
    this.#backlogBytes += sizeOfWords([encoded]);
    this.#fillSocket();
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
