/** A bare connection in Redis' protocol, for tests that look at the exact bytes. */
import { once } from 'node:events';
import { type Socket, connect } from 'node:net';

export function encodeCommand(argv: readonly string[]): string {
  return `*${argv.length}\r\n${argv.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

export class Wire implements Disposable {
  readonly socket: Socket;
  /** Resolves at the end of the connection, with the bytes that no reply has taken. */
  readonly closed: Promise<string>;
  #input = '';

  /** @param address is a port on the loopback, or the path of a Unix socket. */
  constructor(address: number | string) {
    const target = typeof address === 'string' ? { path: address } : { host: '127.0.0.1', port: address };
    this.socket = connect({ ...target, noDelay: true }).setEncoding('latin1');
    this.socket.on('data', (text: string) => (this.#input += text)).on('error', () => {});
    this.closed = new Promise((resolve) => void this.socket.on('close', () => resolve(this.#input)));
  }

  /** Returns the reply, with spaces in place of its line ends. */
  async call(...argv: readonly string[]): Promise<string> {
    const [reply] = await this.pipeline([argv]);
    return reply!.replaceAll('\r\n', ' ').trimEnd();
  }

  async pipeline(commands: readonly (readonly string[])[]): Promise<string[]> {
    this.socket.write(commands.map(encodeCommand).join(''), 'latin1');
    return this.take(commands.length);
  }

  /** Returns the next replies or messages. */
  async take(count: number): Promise<string[]> {
    const replies = [];
    while (replies.length < count) {
      const end = endOfReply(this.#input, 0);
      if (end > this.#input.length) {
        if (this.socket.destroyed) throw new Error('the connection is closed');
        await Promise.race([once(this.socket, 'data'), this.closed]);
      } else {
        replies.push(this.#input.slice(0, end));
        this.#input = this.#input.slice(end);
      }
    }
    return replies;
  }

  [Symbol.dispose](): void {
    this.socket.destroy();
  }
}

/** Returns the items of an array or a set, or the keys and values of a map in turn. */
export function itemsOf(reply: string): string[] {
  const items = [];
  for (let start = reply.indexOf('\r\n') + 2; start < reply.length; start = endOfReply(reply, start)) {
    items.push(reply.slice(start, endOfReply(reply, start)));
  }
  return items;
}

/** The result is beyond the input if the reply is not complete. */
function endOfReply(input: string, start: number): number {
  const lineEnd = input.indexOf('\r\n', start);
  if (lineEnd < 0) return Infinity;
  const count = Number(input.slice(start + 1, lineEnd));
  let end = lineEnd + 2;
  if (input[start] === '$' || input[start] === '=') return count < 0 ? end : end + count + 2;
  const itemCount = { '*': count, '~': count, '>': count, '%': 2 * count }[input[start]!] ?? 0;
  for (let index = 0; index < itemCount; index += 1) end = endOfReply(input, end);
  return end;
}
